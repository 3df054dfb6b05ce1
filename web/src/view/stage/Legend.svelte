<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { useScene } from "../context.ts";
  import type { GlyphName, Role } from "../glyphs.ts";
  import { hasSlots, isOneRedis } from "../kinds.ts";
  import Icon from "../parts/Icon.svelte";

  const scene = useScene();
  const items: readonly { glyph: GlyphName; role: Role; key: "owner" | "hint" | "down" | "flight" | "siblings" }[] = [
    { glyph: "owner", role: "owner", key: "owner" },
    { glyph: "hint", role: "hint", key: "hint" },
    { glyph: "down", role: "down", key: "down" },
    { glyph: "dart", role: "flight", key: "flight" },
    { glyph: "fork", role: "conflict", key: "siblings" },
  ];
</script>

<ul class={["legend t12 m", { live: scene.live !== null }]} aria-label={t("legend.label")}>
  {#each items.filter(({ key }) => !isOneRedis(scene) || (key !== "hint" && key !== "siblings")) as { glyph, role, key } (key)}
    <li><Icon name={glyph} {role} />{t(`legend.${key}`)}</li>
  {/each}
  {#if scene.live !== null && hasSlots(scene)}<li><i></i>{t("legend.heat")}</li>{/if}
</ul>

<style>
  .legend {
    display: flex;
    gap: 22px;
  }
  @media (max-width: 1400px) {
    .live {
      gap: 10px;
    }
    .live li {
      gap: 4px;
    }
  }
  i {
    height: 12px;
    border-left: 5px solid var(--fourth);
  }
  li {
    display: inline-flex;
    align-items: center;
    gap: 7px;
    white-space: nowrap;
  }
</style>
