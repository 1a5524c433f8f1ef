/** A process that runs the seeds in its arguments and prints the hashes of their traces. */
import process from "node:process";
import { tracesHere } from "./trace_hashes.ts";

process.stdout.write(await tracesHere(process.argv.slice(2).map(Number)));
