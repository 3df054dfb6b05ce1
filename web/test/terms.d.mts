export function unexplained(texts: readonly string[], language: "en" | "ko"): string[];
export function essayTexts(language: "en" | "ko", figureOf: (lesson: string) => string): string[];
