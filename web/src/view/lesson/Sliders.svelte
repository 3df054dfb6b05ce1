<!-- The numbers of a step that the reader can set. -->
<script lang="ts">
  import type { Slider } from "../../model/lessons/step.ts";
  import { useView } from "../context.ts";
  import { w } from "./text.svelte.ts";

  let { sliders }: { sliders: readonly Slider[] } = $props();
  const { actions } = useView();
  const WORDS = {
    tokens: "setTokens",
    n: "setN",
    r: "setR",
    w: "setW",
  } as const;

  function adjust({ name, stops }: Slider, index: number): void {
    const value = stops[index];
    if (value !== undefined) actions.lesson({ kind: "adjust", name, value });
  }
</script>

<div class="sliders">
  {#each sliders as slider (slider.name)}
    {const { name, value, stops } = $derived(slider)}
    <label>
      <span>{w(WORDS[name])} <b class="b" aria-hidden="true">{value}</b></span>
      <input
        type="range"
        data-slider={name}
        min="0"
        max={stops.length - 1}
        value={stops.indexOf(value)}
        aria-valuetext={String(value)}
        oninput={(event) => adjust(slider, event.currentTarget.valueAsNumber)}
      />
    </label>
  {/each}
</div>

<style>
  .sliders {
    display: flex;
    justify-content: center;
    gap: 1.2em;
  }
  label {
    flex: 0 1 11em;
    min-width: 0;
    display: grid;
    text-align: center;
    white-space: nowrap;
  }
  label:only-child {
    flex-basis: 30em;
    grid-template-columns: 13.5em minmax(0, 1fr);
    align-items: center;
    text-align: left;
  }
  input {
    width: 100%;
    height: 28px;
    outline-offset: -2px;
    accent-color: var(--ink);
    cursor: pointer;
  }
</style>
