/** The console of the node that served the page. It keeps its connection while another tab of the page is shown. */
import { ConsoleSocket } from "../../engine/console-socket.ts";
import { Console } from "./console.svelte.ts";

export const liveConsole = new Console({ kind: "live", connect: (_, events) => new ConsoleSocket(events) });
