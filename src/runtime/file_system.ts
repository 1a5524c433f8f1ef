/** File system types by their Linux statfs(2) numbers. Lists only types whose name tells what a node can rely on. */
import process from "node:process";

const names: Readonly<Record<number, string>> = {
  0x0102_1994: "tmpfs",
  0x8584_58f6: "ramfs",
  0x6969: "nfs",
  0xff53_4d42: "cifs",
  0xfe53_4d42: "smb2",
  0x0000_517b: "smb",
  0x0102_1997: "9p",
  0x6573_5546: "fuse",
  0xef53: "ext4",
  0x5846_5342: "xfs",
  0x9123_683e: "btrfs",
  0x2fc1_2fc1: "zfs",
  0xf2f5_2010: "f2fs",
  0x794c_7630: "overlay",
};

/** Null on other platforms and for unlisted types. */
export function fileSystemName(type: number): string | null {
  return process.platform === "linux" ? (names[type >>> 0] ?? null) : null;
}
