/** Images: the serialized state of a store, as held in a snapshot. image_codec.ts describes the format. */
export { StoreImage } from "./image.ts";
export { ImageRestorer } from "./image_restorer.ts";
export { HashedVersions } from "./hashed_versions.ts";
