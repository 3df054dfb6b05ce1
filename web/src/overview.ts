/** Mounts the Overview, the Load view and the Keys view on the node that served them. */
import { mount } from "svelte";
import { Keys } from "./model/overview/keys.svelte.ts";
import { Load } from "./model/overview/load.svelte.ts";
import { Overview } from "./model/overview/overview.svelte.ts";
import "./styles/font.css";
import "./styles/tokens.css";
import "./styles/base.css";
import "./styles/overview.css";
import OverviewPage from "./view/overview/OverviewPage.svelte";

const target = document.getElementById("app");
if (target !== null) mount(OverviewPage, { target, props: { overview: new Overview(), load: new Load(), keys: new Keys() } });
