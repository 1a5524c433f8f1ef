import process from "node:process";

/** Whether tests run their slow variants too, as they do in `npm run nightly`. */
export const runsAllSetups = process.env["ALL_SETUPS"] === "1";
