/** What the console makes of typed lines and of replies. */
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { outcomeOf } from "../../src/engine/console-socket.ts";
import { ReplyReader, encodeCommand } from "../../src/engine/resp.ts";
import { SYNTAX, hintOf, syntaxOf } from "../../src/model/console/hints.ts";
import { masked, namesOf, parseLine } from "../../src/model/console/line.ts";
import { type Printed, printReply } from "../../src/model/console/print.ts";

const wordsOf = (line: string): string[] | undefined => parseLine(line)?.map((word) => Buffer.from(word).toString());

function printed(resp: string | Uint8Array, chunkBytes = 65_536, names: string[] = []): Printed[] {
  const [bytes, reader] = [Buffer.from(resp), new ReplyReader()];
  const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, at) => bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes));
  return chunks.flatMap((chunk) => reader.read(chunk)).map((reply) => printReply(reply, names));
}

describe("a line", () => {
  it.each([
    ["  set\tk  서울 \r", ["set", "k", "서울"]],
    [String.raw`"a b" '' "\x41\n\"\\" "\xzz\q"`, ["a b", "", 'A\n"\\', "xzzq"]],
    [String.raw`'it\'s \n "x"' a\x41 a"b c"`, [String.raw`it's \n "x"`, String.raw`a\x41`, "ab c"]],
    ["", []],
  ])("%j has its words", (line, words) => expect(wordsOf(line)).toEqual(words));

  it.each(['"open', "it's", '"a"b', String.raw`"a\"`, '{"a":1}'])("%j is refused", (line) => expect(parseLine(line)).toBeNull());

  it("is masked if it may hold a password", () => {
    const shown = (line: string): string | null => masked(namesOf(parseLine(line) ?? []));
    for (const line of ["auth pw", "redis-cli -a pw ping", String.raw`"\x41uth" ann pw`, "hello 3 auth ann pw", "acl setuser ann >pw", "config set requirepass pw", "migrate h 1 k 0 1 auth2 ann pw"]) {
      expect(shown(line), line).toMatch(/^(AUTH|REDIS-CLI|HELLO|ACL SETUSER|CONFIG SET|MIGRATE) ••••$/);
    }
    expect(["get auth", "hello 3", "acl whoami"].map(shown)).toEqual([null, null, null]);
  });
});

describe("a reply", () => {
  it.each([
    ["+OK\r\n", "OK"],
    ["-ERR 서울\r\n", "(error) ERR 서울"],
    [":9223372036854775807\r\n", "(integer) 9223372036854775807"],
    ["*5\r\n:-1\r\n$-1\r\n*-1\r\n*0\r\n$0\r\n\r\n", '1) (integer) -1\n2) (nil)\n3) (nil)\n4) (empty array)\n5) ""'],
    ['$13\r\n서울\r\n\0"\u202e\r\n', String.raw`"서울\r\n\x00\"\xe2\x80\xae"`],
    ["*2\r\n*2\r\n+a\r\n+b\r\n+c\r\n", "1) 1) a\n   2) b\n2) c"],
    ["%2\r\n+a\r\n,1.5\r\n+b\r\n~1\r\n#t\r\n", "1# a => (double) 1.5\n2# b => 1~ (true)"],
    ["=8\r\ntxt:a\r\nb\r\n", "a\nb"],
  ])("%j is printed, wherever it is cut", (resp, text) => {
    for (const size of [1, 3, 100]) expect(printed(resp + resp, size).map((one) => one.text)).toEqual([text, text]);
  });

  it("of INFO has no quotes", () => expect(printed("$4\r\na\r\nb\r\n", 9, ["INFO", "SERVER"])[0]?.text).toBe("a\nb"));

  it("can be typed again, whatever its bytes", () => {
    const bytes = Uint8Array.from({ length: 4_096 }, (_, at) => (at % 2 === 0 ? at >> 4 : at * 17));
    expect(parseLine(printed(encodeCommand([bytes]))[0]?.text ?? "")?.[1]).toEqual(bytes);
  });

  it("is cut if it is huge, says by how much, and leaves the next one whole", () => {
    const [list, text, next] = printed(`*2\r\n+0\r\n*20000\r\n${"$1\r\nx\r\n".repeat(20_000)}$2000000\r\n${"y".repeat(2e6)}\r\n$1\r\nz\r\n`);
    expect([list?.text.split("\n").at(-1), list?.omittedItems]).toEqual(['     999) "x"', 19_001]);
    expect([text?.text.length, text?.omittedBytes]).toEqual([65_539, 2e6 - 65_536]);
    expect(next?.text).toBe('"z"');
  });

  it.each([
    ["SET", "INDOUBT", "unknown"],
    ["DEL", "CLUSTERDOWN", "notDone"],
    ["DEL", "NOPERM", "notDone"],
    ["EVAL", "ERR", "done"],
  ])("to %s that is %s means %s", (command, code, outcome) => expect(outcomeOf(command, `${code} why`)).toBe(outcome));

  it("that is not RESP is refused", () => expect(() => printed("HTTP/1.1 200\r\n")).toThrow("not RESP"));
});

describe("hints", () => {
  it("complete names and subcommands that the cluster has", () => {
    expect(hintOf("lpu", SYNTAX)).toEqual({ kind: "names", names: ["LPUSH", "LPUSHX"] });
    expect(hintOf("xgroup ", syntaxOf(["get", "xgroup|create"]))).toEqual({ kind: "names", names: ["XGROUP CREATE"] });
    expect(hintOf("eva", syntaxOf(["get"]))).toBeNull();
  });

  it("mark the argument that is being typed", () => {
    for (const [line, current] of [["lpush ", 0], ['lpush "a b ', 0], ["lpush k ", 1], ["lpush k a b c", 2]] as const) {
      expect(hintOf(line, SYNTAX), line).toEqual({ kind: "arguments", name: "LPUSH", parts: ["key", "element", "[element ...]"], current });
    }
  });

  it("know exactly the commands that the server supports", () => {
    const [supported = ""] = readFileSync(new URL("../../../native-server/src/command/described.txt", import.meta.url), "utf8").split("\nrefused:");
    const names = supported.split("\n").filter((line) => /^[a-z]/.test(line) && !line.includes("refused")).map((line) => line.replace(/ .*/, ""));
    const leaves = names.filter((name) => !name.endsWith("|help") && !names.some((other) => other.startsWith(`${name}|`)));
    expect([...SYNTAX.keys()].sort(), "model/console/syntax.txt").toEqual(leaves.map((name) => name.toUpperCase().replace("|", " ")).sort());
  });
});
