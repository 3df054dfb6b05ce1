<!-- Why there is no answer. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Failure } from "../../model/overview/overview.svelte.ts";

  let { failure }: { failure: Failure } = $props();
</script>

<p class="words" data-failure={failure.kind}>
  <b class="b c-down">{t(`overview.${failure.kind}`)}</b>
  <span lang="en">{failure.message}</span>
</p>
