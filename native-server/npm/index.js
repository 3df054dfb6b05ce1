export { binaryPath } from "./binary.js";
export { startCluster } from "./cluster.js";
