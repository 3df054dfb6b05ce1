/** The terms that lessons and essay teach, and a check that none is used before it is explained. A heading may announce one. */
import { readFileSync } from "node:fs";

/**
 * A term and the words of the lesson that explain it, in English and then in Korean. The essay explains a term with a `<dfn>`.
 * @type {[RegExp, string, RegExp, string][]}
 */
const TERMS = [
  [/\bnode/i, "server, called a node", /노드/, "서버, 곧 노드"],
  [/\blog\b/i, "commit log, a file", /로그/, "커밋 로그라는 파일"],
  [/\bsync/i, "waits until the disk has it", /동기화/, "기록될 때까지 기다려요"],
  [/memtable/i, "a sorted table in memory", /멤테이블/, "메모리의 정렬된 표"],
  [/\bhash/i, "turns each name into a number", /해시/, "이름을 숫자로"],
  [/consistent hashing/i, "first node clockwise", /안정 해시/, "시계 방향으로 처음"],
  [/virtual node/i, "16 places on the ring", /가상 노드/, "16자리"],
  [/partition/i, "slices, called partitions", /파티션/, "조각인 파티션"],
  [/owner/i, "these three are its owners", /담당/, "이 셋이 담당 노드"],
  [/fallback|stood in/i, "stands in, as a fallback", /대체 노드/, "다음 노드가 대체 노드로"],
  [/\bN\b/, "has N owners", /\bN\b/, "담당 노드가 N개"],
  [/coordinat/i, "counts their answers", /중재/, "응답을 세는 노드"],
  [/\bW\b/, "W of them have stored it", /\bW\b/, "W가 2이면 둘이 저장"],
  [/quorum/i, "that is the quorum", /정족수/, "이 수가 정족수"],
  [/\bR\b/, "waits for R answers", /\bR\b/, "응답 R개"],
  [/weak consistency/i, "a read may miss a write", /약한 일관성/, "쓰기를 놓칠 수"],
  [/eventual/i, "become equal in the end", /결과적 일관성/, "결국 같아지는"],
  [/strong consistency/i, "quorums overlap", /강한 일관성/, "정족수가 겹쳐요"],
  [/\bprobe/i, "expect an answer", /살아 있는지|직접 확인/, "응답을 기다리는"],
  [/gossip/i, "that is gossip", /가십/, "이것이 가십"],
  [/\bhint/i, "a note of whom it is for", /단서/, "누구 몫인지"],
  [/sloppy/i, "in which fallbacks count", /느슨한/, "대체 노드까지 세는"],
  [/handoff/i, "This is hinted handoff", /임시 위탁/, "이것이 단서 후 임시 위탁"],
  [/Merkle|hash tree/i, "a tree of hashes", /머클/, "해시로 만든 트리"],
  [/anti-entropy/i, "send only what differs", /엔트로피/, "다른 부분만 보내요"],
  [/network partition/i, "A cut between nodes", /분할/, "노드 사이가 끊기는 것"],
  [/availab/i, "every running node serves", /가용성/, "모두 요청을 처리"],
  [/[Pp]artition tolerance|\bP\b/, "holds in a cut too", /분할 내성|\bP\b/, "분할 중에도"],
  [/\bAP\b/, "gave up consistency", /\bAP\b/, "일관성을 포기"],
  [/\bCP\b/, "gave up availability", /\bCP\b/, "가용성을 포기"],
  [/\bCA\b/, "both C and A", /\bCA\b/, "C와 A를 다"],
  [/strong(?! consistency)/i, "owners must agree", /강한 일관성 클러스터/, "과반수가 동의"],
  [/vector/i, "counts the writes that it has seen", /벡터/, "중재자별로 센"],
  [/sibling/i, "keeps both, as siblings", /형제/, "둘 다 형제 버전으로"],
  [/last write wins/i, "latest timestamp", /마지막 쓰기 우선/, "가장 늦은 값만"],
  [/propos/i, "puts the writes of a key in order", /제안/, "쓰기의 순서를 정해요"],
  [/worker/i, "the client that does them", /워커/, "작업을 처리하는 클라이언트"],
  [/flush/i, "written to an SSTable", /플러시/, "이것이 플러시"],
  [/SSTable/, "a sorted file", /SSTable/, "정렬된 파일"],
  [/filter/i, "a row of bits", /필터/, "비트의 줄"],
];

/** @param {string} html */
const plain = (html) => html.replace(/<[^>]*>/g, "");

/**
 * The terms whose first use does not explain them, each with that use.
 * @param {readonly string[]} texts In the order in which they are read.
 * @param {"en" | "ko"} language
 */
export function unexplained(texts, language) {
  return TERMS.flatMap(([en, enWords, ko, koWords]) => {
    const [term, words] = language === "en" ? [en, enWords] : [ko, koWords];
    const first = texts.find((text) => term.test(plain(text))) ?? "(never used)";
    const defined = first.match(/<dfn>.*?<\/dfn>/g) ?? [];
    return first.includes(words) || defined.some((one) => term.test(plain(one))) ? [] : [`${term.source}: ${first}`];
  });
}

/**
 * The paragraphs, figures and captions of the essay below its first screen, in order.
 * @param {"en" | "ko"} language
 * @param {(lesson: string) => string} figureOf All that the figure of a lesson says.
 */
export function essayTexts(language, figureOf) {
  const html = readFileSync(new URL(language === "en" ? "../essay.html" : "../essay-ko.html", import.meta.url), "utf8").replace(/\s+/g, " ");
  const parts = html.matchAll(/<(p|figcaption)>.*?<\/\1>|data-lesson-figure="(\w+)"/g);
  return [...parts].map(([text, , lesson]) => (lesson === undefined ? text : figureOf(lesson)));
}
