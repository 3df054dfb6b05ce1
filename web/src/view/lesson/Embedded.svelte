<!-- A lesson as a figure in another text. -->
<script lang="ts">
  import type { Actions, Scene } from "../../model/scene.ts";
  import { Announcer } from "../announcer.svelte.ts";
  import { provideView } from "../context.ts";
  import { remembering } from "../remember.ts";
  import { isPassing, sentenceOf } from "../trouble.ts";
  import Lesson from "./Lesson.svelte";
  import { text } from "./text.svelte.ts";

  let { scene, actions, href }: { scene: Scene; actions: Actions; href: string | null } = $props();
  const announcer = new Announcer();
  // svelte-ignore state_referenced_locally
  provideView({ scene: remembering(scene), actions, say: announcer.say });
  $effect(() => text.load());
</script>

{#if scene.trouble !== null && !isPassing(scene.trouble)}
  <p class="c-down" role="alert">{sentenceOf(scene.trouble, { event: scene.events })}</p>
{:else}
  <Lesson isFigure {href} />
{/if}
<div class="hidden-text" role="status">{announcer.sentence}</div>

<style>
  p {
    padding: 16px;
  }
  div {
    margin-top: -1px;
  }
</style>
