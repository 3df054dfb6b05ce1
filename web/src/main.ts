/** Mounts the view on the model. Only the files of this folder know both. */
import { mount } from "svelte";
import { createApp } from "./model/app.svelte.ts";
import { expose } from "./model/debug.ts";
import { isOwnAddress } from "./model/trail.ts";
import "./styles/font.css";
import "./styles/tokens.css";
import "./styles/base.css";
import App from "./view/App.svelte";

const target = document.getElementById("app");
if (target !== null && new URLSearchParams(location.search).has("embed")) {
  void import("./figure.ts").then(({ embed }) => embed(target));
} else if (target !== null) {
  const app = createApp();
  // A link that is pasted into an open page is opened as in a new one.
  addEventListener("hashchange", () => {
    if (!isOwnAddress()) location.reload();
  });
  expose(app);
  mount(App, {
    target,
    props: {
      scene: app.scene,
      actions: app.actions,
      // A link names one, and is decoded later than this.
      get language() {
        return app.language;
      },
      onNews: (listener) => app.onNews(listener),
    },
  });
}
