<!-- What the reader is to predict. -->
<script lang="ts">
  import type { LessonScene } from "../../model/scene.ts";
  import { useView } from "../context.ts";

  let { lesson, ask, choices }: { lesson: LessonScene; ask: string; choices: readonly string[] } = $props();
  const { actions } = useView();
</script>

<fieldset disabled={lesson.phase !== "asked"}>
  <legend class="b">{ask}</legend>
  {#each choices as choice, index (choice)}
    <label><input type="radio" name="prediction" checked={lesson.prediction === index} onchange={() => actions.lesson({ kind: "predict", choice: index })} />{choice}</label>
  {/each}
</fieldset>

<style>
  fieldset {
    border: 0;
    margin-top: 0.6em;
    padding-left: 4px;
    display: flex;
    flex-wrap: wrap;
    gap: 0 1.3em;
  }
  legend {
    margin-left: -4px;
  }
  label {
    display: flex;
    align-items: center;
    gap: 0.5em;
    min-height: 2.4em;
    cursor: pointer;
  }
  input {
    accent-color: var(--owner);
    width: 1.15em;
    height: 1.15em;
  }
</style>
