---
abcdef01234: web1.example.org
port: "80"
# proa kv import skips this leased key: abcdef01234
