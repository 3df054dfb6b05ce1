/** The path of the `kvorum` binary, to start real nodes in tests. It throws if there is none for this platform. */
export function binaryPath(): string;
