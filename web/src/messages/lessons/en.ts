/** The lessons in English. `say` sets the scene, `ask` is to be predicted, `close` is said if the cluster did that, `more` is to be tried. */
import type { LessonWords } from "./words.ts";

export const frame = {
  number: "Lesson {number} of {count}",
  step: "Step {step} of {steps}",
  run: "Run it",
  show: "Show me",
  next: "Next",
  nextLesson: "Next lesson",
  end: "To the ring",
  back: "Back",
  again: "Back to the question",
  repeat: "Once more",
  close: "Close the lesson",
  explore: "All controls",
  live: "Live cluster",
  list: "All lessons",
  done: "{title}, done",
  opening: "Preparing the cluster",
  right: "You were right.",
  wrong: "Not quite: the answer is “{answer}”.",
  playing: "You are on your own now. Do what you like with the cluster.",
  unexpected: "The cluster did something else than this lesson expects, so its last sentence would not be true here.",

  // Captions of moves.
  movePut: "A client asks {node} to write “{value}”{quorum}.",
  moveGet: "A client asks {node} to read the key{quorum}.",
  moveCrash: "{node} crashes.",
  movePower: "The power fails at {node}.",
  moveWipe: "{node} stops and loses its disk.",
  moveStart: "{node} starts.",
  moveDrain: "{node} hands over its data and leaves.",
  moveSlow: "Messages of {node} now take {ms} ms longer.",
  moveCut: "The network breaks between {one} and {other}.",
  moveHeal: "The network is whole again.",
  everyNode: "each node",

  // Labels in figures.
  node: "Node {node}",
  owner: "owner",
  slowOwner: "owner, slow",
  coordinator: "coordinator",
  stoodIn: "stood in",
  hintFor: "hint for {node}",
  noValue: "no value",
  older: "older value",
  versionCount: "{count} versions",
  stopped: "stopped",
  diskLost: "disk lost",
  networkCut: "The network is cut",
  declaredDown: "declared down",
  countsAsUp: "counts as up",
  reports: "reports {node}",
  reaches: "reaches {node}",
  noLink: "no link to {node}",
  askedPut: "put “{value}” via {node}",
  askedGet: "get via {node}",
  waiting: "waiting",
  stored: "stored",
  answered: "answered",
  refused: "refused",
  inDoubt: "no confirmation",
  stale: "{value}, stale",
  nothingLost: "No acknowledged write was lost",
  stillWaiting: "{quorum}: the client waits",
  answeredAfter: "{quorum}: the client waited {ms} ms",
  ms: "{ms} ms",
  notAwaited: "{ms} ms, not needed",
  vector: "vector {vector}",
  latest: "latest timestamp",
  dropped: "stored, then dropped",
  memtable: "Memtable",
  log: "Commit log",
  inMemory: "in memory",
  onDisk: "on the disk",
  noKeys: "no keys yet",
  memoryLost: "lost with the process",
  replayed: "replayed from the log",
  synced: "synced",
  syncing: "being written",
  entries: "{count} entries",
  noTables: "no SSTable yet",
  readOf: "A read of {key}, from the top",
  readAbsent: "not here",
  readFound: "filter: maybe. Found",
  readNo: "filter: no. Skipped",
  readFooled: "filter: maybe. Read in vain",
  readRange: "out of range. Skipped",
  readNotReached: "not needed",
  filterModel: "A model: {keys} keys in {bits} bits. The store’s filters are larger.",
  filterStored: "{key} was stored, and set these three bits",
  filterNo: "{key} meets a 0: certainly absent",
  filterFooled: "{key} meets only 1s: maybe, though it is absent",
  filterBits: "Its bits: {bits}",
  moved: "moved",
  ringMoved: "Consistent hashing",
  moduloMoved: "Hash modulo n",
  copiesHeld: "copies of partitions on each node",
  keyPlace: "{key} is in partition {partition}, kept by {nodes}",
  partitionCount: "{count} partitions, each with its first owner",
  ownersAre: "partition {partition}: {nodes}",
  fallbackIs: "fallback {node}",
  ringModel: "A model of the textbook’s ring",
  ringModelOwned: "A model of the textbook’s ring. Marked: what {node} owns",
  ringShare: "each node’s share of the ring",
  know: "know of it",
  probedSelf: "{count} by their own probe",
  heardOfIt: "{count} by gossip",
  knowOverTime: "nodes that know, over time",
};

export const words: LessonWords = {
  frame,
  lessons: {
    server: {
      title: "Write path: commit log and memtable",
      steps: [
        {
          say: "Kvorum is a key-value store, and this page runs the server’s own code. A shop puts “milk” under the key cart:42. The node appends the write to its commit log on the disk, and keeps it in the memtable, a sorted table in memory.",
          close: "After {ms} ms the client was told “stored”, and not before the log was synced to the disk.",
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
      title: "Consistent hashing",
      steps: [
        {
          say: "Five servers, called nodes, share the data. A key’s hash picks one of 64 partitions on a ring, and three nodes keep a copy of each partition. Now a sixth node, f, joins.",
          ask: "How much of the data has to move?",
          choices: ["About a sixth", "About half", "Nearly all"],
          close: "{percent}% moved ({moved} of {all} copies), all of it to f. Placing keys by hash modulo the number of nodes would have moved {modulo}%.",
          more: "Each cell of the ring is one copy of one partition.",
        },
        {
          say: "Now b leaves for good.",
          ask: "How much has to move this time?",
          choices: ["Only what b held", "About half", "Nearly all"],
          close: "{moved} of {all} copies moved: those that b held, and no others. Placing keys so that little moves is called consistent hashing.",
        },
      ],
    },
    clockwise: {
      title: "Virtual nodes and the clockwise rule",
      steps: [
        {
          say: "In the textbook, nodes and keys are hashed onto one ring. A key belongs to the first node clockwise from it, and its copies to the next two.",
          ask: "Does each of five nodes get about a fifth?",
          choices: ["Yes", "No"],
          during: "The key walks clockwise.",
          close: "The key meets {nodes}. But hashes fall unevenly: one node owns {most}% of the ring, and another {least}%.",
        },
        {
          say: "Now each node takes 100 places on the ring, its virtual nodes. The walk skips places of nodes that it has already met.",
          ask: "Does each node get about a fifth now?",
          choices: ["Yes", "No"],
          during: "Each node takes 100 places.",
          close: "Each node owns between {least}% and {most}%. More virtual nodes spread the keys more evenly.",
        },
        {
          say: "Kvorum, like Dynamo, goes one step further. Its virtual nodes are equal partitions, and a table deals them out. This is the real store.",
          close: "Each node holds {least} or {most} copies. The table names {owners} for this key, which need not be neighbours. The clockwise walk finds the fallback for an owner that is away: {fallback}.",
        },
      ],
    },
    copies: {
      title: "Replication and the coordinator",
      steps: [
        {
          say: "Each key is replicated on N nodes, its owners. Here N is 3. A client may ask any node. It asks c, which is no owner, so c hands the write to an owner. That one is the coordinator: it sends the write to the others.",
          close: "{coordinator} was the coordinator. Now {nodes} each have a copy.",
        },
        {
          say: "Now two of the three owners die, first b, then a.",
          ask: "Can “milk” still be read?",
          choices: ["Yes", "No"],
          close: "{gone} of 3 copies are out of reach, and the client still received “{value}”. A read needs two answers here, so another node stood in for a dead owner.",
          more: "Try it with all controls: select the third owner, d, and crash it. Then choose get and press Send.",
        },
      ],
    },
    quorum: {
      title: "Quorum consensus",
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
          more: "Try it with all controls: set W to 1 in the row above the ring, and press Send.",
        },
      ],
    },
    consistency: {
      title: "Eventual and strong consistency",
      steps: [
        {
          say: "The cart says “old”. b is slow again. A client writes “new” with W 1, so one copy is enough. Another client reads through b with R 1: the first answer counts.",
          ask: "Can that client still receive “old”?",
          choices: ["No", "Yes, and it stays so", "Yes, for a while"],
          close: "First the client received “{first}”: under weak consistency a read may miss a write. A moment later it received “{last}”. All copies become equal in the end: that is eventual consistency.",
        },
        {
          say: "Now with W 2 and R 2. Of three owners, two have stored the write, and two are asked.",
          ask: "Can the reader miss the write?",
          choices: ["Yes", "No"],
          close: "It received “{value}”. R {r} + W {w} is more than N {n}, so the two quorums overlap, here in {both}. Textbooks call that strong consistency. It holds only while no owner is away.",
        },
      ],
    },
    cap: {
      title: "CAP theorem",
      steps: [
        {
          say: "A network partition: a and b are on one side, c, d and e on the other. Both sides go on working. A client on each side writes to the same cart, with W 2.",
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
      title: "Conflicts and version vectors",
      steps: [
        {
          say: "The network is cut. One client adds bread to the cart, another one, on the other side, adds cheese. Then the cable is mended.",
          ask: "What is in the cart?",
          choices: ["Bread", "Cheese", "Both, side by side"],
          close: "The reader received {count} versions, “{first}” and “{second}”. A version vector counts the writes that a version has seen, by node. Each is ahead of the other in one place, so the store keeps both until a client merges them.",
        },
        {
          say: "The same in a cluster with the rule “last write wins”.",
          ask: "What is in the cart?",
          choices: ["Bread", "Cheese", "Both, side by side"],
          close: "Only “{first}”. The bread was acknowledged, and it is gone. That is the price of this rule.",
        },
      ],
    },
    failure: {
      title: "Failure detection",
      steps: [
        {
          say: "Nodes probe each other all the time, as a heartbeat. Now only the link between a and b breaks. All others still reach both.",
          ask: "Is b declared dead?",
          choices: ["Yes", "No"],
          close: "After {seconds} seconds b still counts as up. When its own probe fails, a asks others to try, and {nodes} still reach b.",
        },
        {
          say: "The link is mended. Now b really dies.",
          close: "After {seconds} s b was declared down, because {nodes} had reported it. One report alone is not enough.",
        },
      ],
    },
    gossip: {
      title: "Gossip protocol",
      steps: [
        {
          say: "Twenty nodes on a slow network, and no central monitor. Each node probes one other node at a time, and adds what it suspects to its messages. Now b loses power.",
          ask: "How do most nodes learn that b is silent?",
          choices: ["They never do", "By their own probe", "From other nodes"],
          close: "{seconds} s after the first failed probe, all knew. {heard} nodes had only heard of it from others: that is gossip. Nodes that hear it check for themselves, and two reports declare b down.",
        },
      ],
    },
    hint: {
      title: "Sloppy quorum and hinted handoff",
      steps: [
        {
          say: "Owner b is dead. A client writes with W 3, so three nodes have to store the value.",
          ask: "Does the write succeed?",
          choices: ["No", "Yes"],
          close: "{nodes} took b’s place: that is a sloppy quorum. It keeps the write for b, as a hint.",
        },
        {
          say: "Now b comes back.",
          close: "b has the write, and no hint is left. This is hinted handoff.",
        },
      ],
    },
    repair: {
      title: "Anti-entropy with Merkle trees",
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
          during: "Time passes. The owners compare their trees.",
          close: "b has “{value}”, though nobody read it. Owners compare their trees from the root down and send only what differs: that is anti-entropy. The roots are equal again.",
        },
      ],
    },
    power: {
      title: "Durability: a power cut",
      steps: [
        {
          say: "A client hears “stored”. Then the power fails, and all five nodes stop at once. Everything in memory is gone.",
          ask: "Is the value still there when they start again?",
          choices: ["No", "Yes"],
          close: "The client received “{value}”. Each owner filled its memtable again from its commit log, as a did here.",
        },
      ],
    },
    bloom: {
      title: "Read path: SSTables and Bloom filters",
      steps: [
        {
          say: "One server again, with a very small memtable. 120 customers are stored in it. Whenever the memtable is full, it is flushed to a sorted file on the disk, an SSTable.",
          during: "A client writes 120 keys.",
          close: "There are {tables} SSTables now. A read looks in the memtable first, and then in the SSTables, from the newest to the oldest.",
        },
        {
          say: "Reading a file takes time, so each SSTable has a Bloom filter in memory. It is a row of bits. Each stored key sets the bits that its hashes pick. A read checks the bits of its key first.",
          ask: "Which answer of the filter can be wrong?",
          choices: ["“Maybe”", "“No”", "Both"],
          during: "Two keys that were never stored are checked.",
          close: "A 0 proves that {absent} is absent. Other keys happen to have set all bits of {fooled}: a false positive, which costs one needless read.",
        },
        {
          say: "Now the store’s real filters. 1,000 keys are looked up that nobody has written.",
          ask: "How often is a file read for nothing?",
          choices: ["Nearly always", "About one time in five", "Almost never"],
          during: "The filters are asked about 1,000 keys.",
          close: "The filters were asked {asked} times, and {fooled} of their answers were a wrong “maybe”. Here is one: {key}.",
          more: "Try it with all controls: read any key with get, and node a shows its way.",
        },
      ],
    },
    promise: {
      title: "Challenge: lose a write",
      steps: [
        {
          say: "A bet: can you make this store lose a write that it has acknowledged? Cut a off, write through it with W 1, and destroy its disk before the cable is mended.",
          ask: "Is the write lost?",
          choices: ["Yes", "No"],
          close: "With W 1, a single disk had the only copy. The simulator’s checkers found the loss.",
        },
        {
          say: "The same with W 2.",
          ask: "Is an acknowledged write lost?",
          choices: ["Yes", "No"],
          close: "Node a could not reach a second node, so the client was never told “stored”.",
          more: "Now you, with all controls. If you break a promise, copy the link.",
        },
      ],
    },
  },
};
