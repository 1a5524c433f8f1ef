# A three-node proa cluster with TLS and users.
# No image is published. Make it with ../container/image.sh and load it under the name below, or name another one in
# PROA_IMAGE. Without a host in the name, Docker would pull a missing image from a public registry.
#
#     echo "PROA_JOIN_TOKEN=$(openssl rand -hex 32)" > .env
#     docker compose up -d
#     docker compose exec proa-1 proa cluster status
name: proa

x-node: &node
  image: ${PROA_IMAGE:-localhost/proa:0.7.0}
  command: [node, start, --init, "--join=proa-1,proa-2,proa-3", --data=/data]
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  healthcheck:
    test: [CMD, proa, wait, ready, --endpoints=https://localhost:5001, --ca=/data/pki/ca.crt, --timeout=3s]
    interval: 10s
    start_period: 30s

services:
  proa-1:
    <<: *node
    environment:
      PROA_ADVERTISE: proa-1
      PROA_JOIN_TOKEN: ${PROA_JOIN_TOKEN:?set it in .env}
    ports: ["127.0.0.1:5001:5001"]
    volumes: ["data-1:/data"]
  proa-2:
    <<: *node
    environment:
      PROA_ADVERTISE: proa-2
      PROA_JOIN_TOKEN: ${PROA_JOIN_TOKEN:?set it in .env}
    ports: ["127.0.0.1:5002:5001"]
    volumes: ["data-2:/data"]
  proa-3:
    <<: *node
    environment:
      PROA_ADVERTISE: proa-3
      PROA_JOIN_TOKEN: ${PROA_JOIN_TOKEN:?set it in .env}
    ports: ["127.0.0.1:5003:5001"]
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
