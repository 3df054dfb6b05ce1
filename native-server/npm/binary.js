// Finds the binary, which npm has installed as the optional package for this platform.
import { createRequire } from "node:module";

/** @returns {string} */
export function binaryPath() {
  const require = createRequire(import.meta.url);
  const name = `kvorum-server-${process.platform}-${process.arch}`;
  if (!(name in require("./package.json").optionalDependencies)) {
    throw new Error(`there is no server for ${process.platform} on ${process.arch}; use Linux on x64 or arm64, such as a container`);
  }
  try {
    return require.resolve(`${name}/kvorum`);
  } catch (cause) {
    throw new Error(`the package ${name} is missing; install again with optional dependencies`, { cause });
  }
}
