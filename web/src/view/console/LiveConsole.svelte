<!-- The Console tab of a node's page. -->
<script lang="ts">
  import { t } from "../../messages/console.ts";
  import { liveConsole } from "../../model/console/live.ts";
  import Console from "./Console.svelte";

  let { node }: { node: string } = $props();
  const EXAMPLES = ["ACL WHOAMI", "SCAN 0", "INFO keyspace", "SLOWLOG GET", "HELP"];
</script>

<div>
  <h1>{t("nav.console")}</h1>
  <Console model={liveConsole} nameOf={() => node} about={t("console.aboutLive")} examples={EXAMPLES} />
</div>

<style>
  div {
    height: max(280px, 100dvh - 110px);
    display: flex;
    flex-direction: column;
  }
  @media (max-width: 600px) {
    div {
      height: max(280px, 100dvh - 180px);
    }
  }
</style>
