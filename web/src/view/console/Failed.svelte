<!-- Why there is no answer. -->
<script lang="ts">
  import { t } from "../../messages/console.ts";
  import type { Failure } from "../../model/console/overview.svelte.ts";

  let { failure }: { failure: Failure } = $props();
</script>

<p class="words" data-failure={failure.kind}>
  <b class="b c-down">{t(`console.${failure.kind}`)}</b>
  <span lang="en">{failure.message}</span>
</p>
