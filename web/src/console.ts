/** Mounts the Overview and the Keys view on the node that served them. */
import { mount } from "svelte";
import { Keys } from "./model/console/keys.svelte.ts";
import { Overview } from "./model/console/overview.svelte.ts";
import "./styles/font.css";
import "./styles/tokens.css";
import "./styles/base.css";
import "./styles/console.css";
import Console from "./view/console/Console.svelte";

const target = document.getElementById("app");
if (target !== null) mount(Console, { target, props: { overview: new Overview(), keys: new Keys() } });
