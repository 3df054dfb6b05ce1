<script lang="ts" generics="Id extends string">
  let { tabs, chosen, onchoose }: { tabs: readonly { id: Id; name: string }[]; chosen: Id; onchoose: (id: Id) => void } = $props();
  let buttons = $state<HTMLButtonElement[]>([]);

  function press(event: KeyboardEvent, index: number): void {
    const by = event.key === "ArrowRight" ? 1 : event.key === "ArrowLeft" ? -1 : 0;
    const next = (index + by + tabs.length) % tabs.length;
    const tab = tabs[next];
    if (by !== 0 && tab !== undefined) {
      event.preventDefault();
      event.stopPropagation();
      onchoose(tab.id);
      buttons[next]?.focus();
    }
  }
</script>

<div class="tabs" role="tablist">
  {#each tabs as tab, index (tab.id)}
    <button
      bind:this={buttons[index]}
      type="button"
      role="tab"
      id="tab-{tab.id}"
      aria-selected={tab.id === chosen}
      aria-controls="panel"
      tabindex={tab.id === chosen ? 0 : -1}
      class={{ on: tab.id === chosen }}
      onclick={() => onchoose(tab.id)}
      onkeydown={(event) => press(event, index)}>{tab.name}</button
    >
  {/each}
</div>

<style>
  .tabs {
    display: flex;
    justify-content: space-between;
    flex-wrap: wrap;
    flex: none;
    padding: 0 16px;
    border-bottom: 1px solid var(--hair);
  }
  button {
    color: var(--muted);
    padding: 2px 4px 0;
    height: 43px;
    min-width: 44px;
    text-align: center;
    border-bottom: 2px solid transparent;
    white-space: nowrap;
  }
  button:focus-visible {
    outline-offset: -2px;
  }
  .on {
    color: var(--ink);
    border-bottom-color: var(--ink);
    font-weight: 600;
  }
  @media (max-width: 420px) {
    .tabs {
      padding: 0 4px;
      font-size: 12px;
    }
    button {
      flex: 1 0 auto;
      min-width: 28px;
      padding-inline: 2px;
    }
  }
</style>
