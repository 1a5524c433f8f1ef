/**
 * Decides whether one read with O_DIRECT came from the disk. A file system may accept the flag and still read from memory:
 * tmpfs always, ext4 for a file with `data=journal`, and btrfs for each compressed or inline extent. The evidence is the
 * block input that the kernel has counted for the process during the read. It ends at the block device, so the cache of a
 * hypervisor or a controller is not detected. On btrfs, a cached read also passes if other threads read exactly its size.
 */
import { readSync, statfsSync } from "node:fs";
import { unreachable } from "../../lib/assert.ts";
import { orNull } from "../../lib/system_errors.ts";

/**
 * How the block input during a read of one file must compare with the size of that read.
 * - `at-least`: all reads of the file take the direct path, so the input of other threads cannot hide a cached read.
 * - `exactly`: any extent may come from the cache, and a surplus from readahead or another thread could hide that extent.
 * - `never`: the count means nothing. ZFS up to 2.2 counts reads from its cache, and NFS those from the server's cache.
 */
export type EvidenceRule = "at-least" | "exactly" | "never";

/** `inconclusive`: metadata, readahead or another thread has added to the count, so another attempt may decide. */
export type Verdict = "proven" | "unproven" | "inconclusive";

/** O_DIRECT requires that the position, the length and the address of a read are multiples of this size. */
export const blockBytes = 4096;
/** The unit of {@link inputSectors}. */
const sectorBytes = 512;

/** The values of `f_type` in statfs(2). ext2 and ext3 have the value of ext4. */
const fileSystems = { ext4: 0xef53, xfs: 0x58465342, btrfs: 0x9123683e, overlayfs: 0x794c7630 } as const;

/** `descriptor` is `path`, opened with O_DIRECT. The file decides, because a mount or a link may separate it from its directory. */
export function evidenceRuleOf(path: string, descriptor: number): EvidenceRule {
  switch (orNull(() => statfsSync(path).type >>> 0)) {
    case fileSystems.ext4:
    case fileSystems.xfs:
      return requiresAlignment(descriptor) ? "at-least" : "exactly";
    case fileSystems.btrfs:
      return "exactly";
    case fileSystems.overlayfs: // hides the type of its layers, which may be ZFS
    case null: // Deno without the permission for statfs
      return requiresAlignment(descriptor) ? "at-least" : "never";
    default:
      return "never";
  }
}

/** The sectors that all threads of this process have read from block devices; 0 if the runtime does not report them. */
export function inputSectors(): number {
  return orNull(() => process.resourceUsage().fsRead) ?? 0;
}

/** `bytes` is the result of a read that began at a block, and `sectors` is the growth of {@link inputSectors} during it. */
export function judgeRead(rule: EvidenceRule, bytes: Uint8Array, sectors: number): Verdict {
  if (bytes.length === 0) return "proven";
  switch (rule) {
    case "at-least":
      return sectors * sectorBytes >= bytes.length || sectors >= nonZeroSectors(bytes) ? "proven" : "unproven";
    case "exactly": {
      const surplus = sectors * sectorBytes - Math.ceil(bytes.length / blockBytes) * blockBytes;
      return surplus === 0 ? "proven" : surplus < 0 ? "unproven" : "inconclusive";
    }
    case "never":
      return "unproven";
    default:
      return unreachable(rule);
  }
}

/** A cache can serve any range, so only the direct path rejects this read. */
function requiresAlignment(descriptor: number): boolean {
  const readUnaligned = (): number | null => orNull(() => readSync(descriptor, new Uint8Array(1), 0, 1, 1), "EINVAL");
  return orNull(() => readUnaligned() === null) === true;
}

/** A hole reads as zeros without any input, and has no block that could decay. */
function nonZeroSectors(bytes: Uint8Array): number {
  let count = 0;
  for (let start = 0; start < bytes.length; start += sectorBytes)
    if (bytes.subarray(start, start + sectorBytes).some((byte) => byte !== 0)) count++;
  return count;
}
