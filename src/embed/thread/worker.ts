/** The entry point of all worker threads: a member's own, and those that serve its clients. */
import { workerData } from "node:worker_threads";

if ("serves" in workerData) (await import("../listeners/serve-clients.ts")).serveClients();
else (await import("./serve-program.ts")).serveProgram();
