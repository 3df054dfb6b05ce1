/** Lets the figures of a lesson poke its cluster. */
import { useView } from "../context.ts";
import type { Poke } from "../figure/pokes.ts";

export function usePoke(): (poke: Poke) => void {
  const { actions, say } = useView();
  return ({ fault, said }) => {
    actions.lesson({ kind: "poke", fault });
    say(said);
  };
}
