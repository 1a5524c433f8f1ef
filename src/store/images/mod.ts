/** Images: the serialized state of a store, as held in a snapshot. image_codec.ts describes the format. */
export { Checkpoint, expandCheckpoint, referencesIn } from "./checkpoint.ts";
export { imageHeader, imageHeaderBytes, isCheckpoint } from "./image_codec.ts";
export { ImageStream } from "./image_stream.ts";
export { RestoredVersions } from "./restored_versions.ts";
export { StoreImage } from "./image.ts";
export { ImageRestorer } from "./image_restorer.ts";
export { HashedVersions } from "./hashed_versions.ts";
