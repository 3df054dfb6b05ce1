/** Asks now, and again `pauseMs` after each answer, so that a slow node gets no queue. Returns what ends it. */
export function poll<T>(ask: () => Promise<T>, pauseMs: number, onAnswer: (answer: T) => void): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isOver = false;
  const next = async (): Promise<void> => {
    const answer = await ask();
    if (isOver) return;
    onAnswer(answer);
    timer = setTimeout(() => void next(), pauseMs);
  };
  void next();
  return () => {
    isOver = true;
    clearTimeout(timer);
  };
}
