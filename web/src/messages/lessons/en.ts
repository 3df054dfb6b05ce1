/** The lessons in English. `say` sets the scene, `ask` is to be predicted, `close` is said if the cluster did that, `more` is to be tried. */
import type { LessonWords } from "./words.ts";

export const words: LessonWords = {
  frame: {
    number: "Lesson {number} of {count}",
    step: "Step {step} of {steps}",
    predict: "Choose an answer, then run it.",
    run: "Run it",
    show: "Show me",
    next: "Next",
    nextLesson: "Next lesson",
    end: "To the ring",
    back: "Back",
    again: "Back to the question",
    repeat: "Once more",
    close: "Close the lesson",
    list: "All lessons",
    done: "{title}, done",
    opening: "Preparing the cluster",
    running: "Watch the ring: this is the real store at work.",
    right: "You were right.",
    wrong: "Not quite. You said: {said}.",
    playing: "You are on your own now. Do what you like with the cluster.",
    unexpected: "The cluster did something else than this lesson expects, so its last sentence would not be true here.",
  },
  lessons: {
    server: {
      title: "One server",
      steps: [
        {
          say: "This server, node a, is a key-value store: put writes a value under a key, get reads it. A shop puts what is in cart 42. The value goes first into the commit log on the disk, then into the memtable, a table in memory.",
          close: "After {ms} ms the client was told “stored”: the value was on the disk by then.",
        },
        {
          say: "Now the server dies, right after it said “stored”. Later it starts again.",
          ask: "What is lost?",
          choices: ["Everything", "The last write", "Nothing"],
          close: "The commit log still had “{value}”, so nothing was lost. But while the server was away, nobody could read it.",
          more: "One server is not enough. The next lessons use several.",
        },
      ],
    },
    ring: {
      title: "The sixth node",
      steps: [
        {
          say: "Five servers, called nodes, share the data. The data is cut into 64 partitions, drawn as a ring, and a key's hash picks one. Every partition is kept by three nodes. Now a sixth node, f, joins.",
          ask: "How much of the data has to move?",
          choices: ["About a sixth", "About half", "Nearly all"],
          close: "{percent}% moved ({moved} of {all} copies), all of it to f. Placing keys by hash modulo the number of nodes would have moved {modulo}%.",
          more: "The ring shows only the first of each partition's three nodes.",
        },
        {
          say: "Now b leaves for good.",
          ask: "How much has to move this time?",
          choices: ["Only what b held", "About half", "Nearly all"],
          close: "{moved} of {all} copies moved: those that b held, and no others. Placing keys so that little moves is called consistent hashing.",
        },
      ],
    },
    copies: {
      title: "Three copies",
      steps: [
        {
          say: "This is a new cluster of five nodes. A client may ask any of them. Here it asks c to store “milk”. c does not keep this key, so it hands the write on.",
          close: "{nodes} each have a copy. They are the owners of this key.",
        },
        {
          say: "Now two of the three owners die, first b, then a.",
          ask: "Can “milk” still be read?",
          choices: ["Yes", "No"],
          close: "{gone} of 3 copies are out of reach, and the client still received “{value}”. A read needs two answers here, so another node stood in for a dead owner.",
          more: "Try it: select the third owner, d, and crash it. Then choose get and press Send.",
        },
      ],
    },
    quorum: {
      title: "Quorum",
      steps: [
        {
          say: "Owner b becomes slow: every message to or from it takes 100 ms longer. A write goes to all three owners. The client gets its answer as soon as W of them have stored it: that is the quorum. Here W is 2.",
          ask: "How long does the write take?",
          choices: ["About 1 ms", "About 100 ms", "About 200 ms"],
          close: "It took {ms} ms. {nodes} were enough, so nobody waited for b.",
        },
        {
          say: "A second write, with W 3: now all three owners have to answer.",
          ask: "How long does it take?",
          choices: ["About 1 ms", "About 100 ms", "About 200 ms"],
          close: "It took {ms} ms: 100 to b and 100 back. A larger W waits for slower nodes; in return, more copies are safe when the client hears “stored”.",
          more: "Try it: set W to 1 in the row above the ring, and press Send.",
        },
      ],
    },
    consistency: {
      title: "Old and new",
      steps: [
        {
          say: "The cart says “old”. b is slow again. A client writes “new” with W 1, so one copy is enough. Another client reads through b with R 1: the first answer counts.",
          ask: "Can that client still receive “old”?",
          choices: ["No", "Yes, and it stays so", "Yes, for a while"],
          close: "First the client received “{first}”, a moment later “{last}”. All copies become equal in the end: that is eventual consistency.",
        },
        {
          say: "Now with W 2 and R 2. Of three owners, two have stored the write, and two are asked.",
          ask: "Can the reader miss the write?",
          choices: ["Yes", "No"],
          close: "It received “{value}”. R {r} + W {w} is more than N {n}, so one of the nodes that were asked has the last write, as long as no owner is away. Textbooks call that strong consistency.",
        },
      ],
    },
    cap: {
      title: "The network is cut",
      steps: [
        {
          say: "A cable breaks: a and b are on one side, c, d and e on the other. Both sides go on working. A client on each side writes to the same cart, with W 2.",
          ask: "Who can write?",
          choices: ["Both sides", "Only c, d and e", "Only a and b", "Nobody"],
          close: "Both were served, and now there are {carts} different carts. The store stayed available and gave up consistency: AP.",
        },
        {
          say: "The same cut in a strong cluster: a majority of a key’s owners must agree to each read and write. The cart’s owners are a, b and d.",
          ask: "Who can write now?",
          choices: ["Both sides", "Only c, d and e", "Only a and b", "Nobody"],
          close: "{served} are a majority of this key’s owners, so their side goes on with “{value}”. {refused} refuse to write and to read it. The store stayed consistent and gave up availability: CP.",
        },
      ],
    },
    conflict: {
      title: "Two carts",
      steps: [
        {
          say: "The network is cut. One client adds bread to the cart, another one, on the other side, adds cheese. Then the cable is mended.",
          ask: "What is in the cart?",
          choices: ["Bread", "Cheese", "Both, side by side"],
          close: "The reader received {count} versions: {values}. Neither write had seen the other, so the store keeps both until somebody merges them.",
        },
        {
          say: "The same in a cluster with the rule “last write wins”.",
          ask: "What is in the cart?",
          choices: ["Bread", "Cheese", "Both, side by side"],
          close: "Only “{values}”. The bread was acknowledged, and it is gone. That is the price of this rule.",
        },
      ],
    },
    failure: {
      title: "Is b dead?",
      steps: [
        {
          say: "Nodes ask each other all the time whether they are alive. Now only the link between a and b breaks. All others still reach both.",
          ask: "Is b declared dead?",
          choices: ["Yes", "No"],
          close: "After {seconds} seconds b still counts as alive: others vouch for it.",
        },
        {
          say: "The link is mended. Now b really dies.",
          close: "After {seconds} s b was Down, because {nodes} had both missed it. One reporter alone is not enough.",
        },
      ],
    },
    hint: {
      title: "Somebody stands in",
      steps: [
        {
          say: "Owner b is dead. A client writes with W 3, so three nodes have to store the value.",
          ask: "Does the write succeed?",
          choices: ["No", "Yes"],
          close: "{nodes} took b's place and keeps the write for it. Such a write is called a hint, the yellow diamond.",
        },
        {
          say: "Now b comes back.",
          close: "b has the write, and no hint is left. This is hinted handoff.",
        },
      ],
    },
    repair: {
      title: "The hint is lost too",
      steps: [
        {
          say: "As before: b is dead, and a write for it is kept by another node.",
          close: "{nodes} keeps the hint for b.",
        },
        {
          say: "Now c loses its whole disk, and the hint with it. Then b comes back. Each owner keeps a tree of hashes over the keys of a partition, a Merkle tree.",
          close: "The trees of b and {other} differ at the root, in {branches} of {all} branches, and there in {leaves} of {all} leaves. That leaf holds the cart.",
        },
        {
          say: "Time is paused. b still has the old value, and no hint is left. Now time goes on, and nobody reads this key.",
          ask: "Who notices that b lacks the last write?",
          choices: ["Nobody", "The next reader", "The nodes themselves"],
          close: "b has “{value}”, though nobody read it. Owners compare their trees from the root down and send only what differs. The roots are equal again.",
        },
      ],
    },
    power: {
      title: "Power cut",
      steps: [
        {
          say: "A client hears “stored”. Then the power fails, and all five nodes stop at once. Everything in memory is gone.",
          ask: "Is the value still there when they start again?",
          choices: ["No", "Yes"],
          close: "The client received “{value}”. The memtables were empty; the commit logs filled them again.",
        },
      ],
    },
    bloom: {
      title: "Where it is not",
      steps: [
        {
          say: "One server again, with a very small memtable. 120 customers are stored in it. Whenever the memtable is full, it becomes a sorted file on the disk, an SSTable. Node a shows it.",
          close: "There are {tables} SSTables now. A key can be in any of them, and reading a file takes time.",
        },
        {
          say: "Now 1,000 keys are looked up that nobody has written. Each SSTable has a Bloom filter, a small summary of its keys that fits in memory.",
          ask: "How often is a file read for nothing?",
          choices: ["Nearly always", "About one time in five", "Almost never"],
          close: "{fooled} times; {skipped} times the filter said no. Its “maybe” can be wrong, as for {key}, but its “no” is always true.",
          more: "Read that key with get: node a shows its way.",
        },
      ],
    },
    promise: {
      title: "Break a promise",
      steps: [
        {
          say: "A bet: can you make this store lose a write that it has acknowledged? Cut a off, write through it with W 1, and destroy its disk before the cable is mended.",
          ask: "Is the write lost?",
          choices: ["Yes", "No"],
          close: "Lost, and the checkers say so (rule {checkers}). With W 1 a single disk had the only copy.",
        },
        {
          say: "The same with W 2.",
          ask: "Is an acknowledged write lost?",
          choices: ["Yes", "No"],
          close: "No. a could not find a second node, so the client was never told “stored”.",
          more: "Now you: the ring is yours. If you break it, copy the link.",
        },
      ],
    },
  },
};
