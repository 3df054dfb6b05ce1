# Kvorum. `make demo` runs it and `make test` tests it; both install what a bare machine lacks.
#
# You need rustup with a stable toolchain, Node 20 and Python 3. Everything is built with the everyday profile (`dev` in
# Cargo.toml), except by the targets whose description says "optimized".

CARGO ?= cargo
export CARGO
MAKEFLAGS += --no-print-directory
.DELETE_ON_ERROR:

# Each runs a command line and prints its seconds. Side by side, BUILD shows the command's output only if it fails.
STEP = @tests/tools/step.py $@
BUILD = @tests/tools/step.py --quiet $@
# Makes its targets at the same time. Cargo gets no job server: it would share the few slots with steps that only wait.
SIDE_BY_SIDE = KVORUM_SIDE_BY_SIDE=1 $(MAKE) -s -j5
NEED := tests/tools/need.sh
# With the server among the packages, cargo picks the same features as for the binary, and compiles the core only once.
NATIVE := --locked -p kvorum-server -p kvorum-tests -p kvorum-embed
# Only the command line sets these: a variable of that name in the environment must not leave tests out.
TEST :=
SUITE = $(if $(TEST),processes,*)
RECORD :=
KIND :=
# A build for later, with which `make test` fills the cores that its last compilers leave idle.
ALSO :=
CRATE := core
UNOPTIMIZED := --config profile.wasm-dev.opt-level=0 --profile wasm-dev

.PHONY: help
help: ## What there is to make
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 20

# ---- The everyday commands

.PHONY: demo dev check test test-long
demo: ## A 5-node cluster on this machine with 171,075 cities in it, and the page that shows it; Ctrl-C ends it
	@echo "building the server and its page: five to eight minutes the first time"
	@$(SIDE_BY_SIDE) server demo-tools
	native-server/demo/demo.sh
dev: ## The server with its page, into target/debug/kvorum, and both modules of the npm package
	@$(SIDE_BY_SIDE) server store-module

check: fmt tidy unit-$(CRATE) ## Format, house rules, and the unit tests of CRATE: core, server or wasm. TEST=TEXT picks tests by name

test: ## Every kind of check, once
	@tests/tools/step.py $@ '$(MAKE) test-steps'
test-long: ## What only repeats a check: more seeds, browser matrices, kill loops, the optimized builds, the packed tarball
	@tests/tools/step.py $@ '$(MAKE) test-long-steps'

# Process tests come last and on their own: they fill both cores, and some of them need a quiet machine.
.PHONY: test-steps test-long-steps
test-steps:
	@$(SIDE_BY_SIDE) IN_ORDER=1 fmt tidy lint clippy no-std unit-core unit-server soak-short sabotage-recorded \
		wasm-test page-test process-build $(ALSO)
	@$(MAKE) process-test
test-long-steps:
	@$(SIDE_BY_SIDE) FLAVOR=release IN_ORDER=1 optimized-server tarball miri soak-long sabotage-long unit-core-long fuzz-short unit-wasm long-test-tools
	@KVORUM_BIN="$(RELEASE_BIN)" $(SIDE_BY_SIDE) FLAVOR=release wasm-test-long page-test-long
	@$(MAKE) tarball-test
	@KVORUM_BIN="$(RELEASE_BIN)" KVORUM_TESTS=long $(MAKE) FLAVOR=release process-test

# The order in `make test`. Only one cargo at a time can build in target/debug, so those steps form a chain, with the
# server first. A compiler often uses one core only, so the other steps are spread along that chain.
ifdef IN_ORDER
server-library: | tidy
clippy: | process-build
unit-core: | clippy
unit-server: | unit-core
soak-short: | unit-server
sabotage-recorded: | soak-short
no-std: | store-module server
page-check: | server
page-test-browser: | process-build
fmt: | rust-tools
$(ALSO): | wasm-test page-test
# In `make test-long`: wasm-pack then finds the modules compiled.
tarball: | store-module
endif

# ---- Tools

.PHONY: wasm-target rust-tools demo-tools test-tools long-test-tools lint-tools web-packages npm-packages wasm-pack
wasm-target:
	$(BUILD) '$(NEED) wasm-target'
# Two runs of rustup must not overlap, nor two of apt.
rust-tools: wasm-target
	$(BUILD) '$(NEED) rust bare-metal-target'
demo-tools:
	$(BUILD) '$(NEED) node redis-cli curl'
test-tools:
	$(BUILD) '$(NEED) node chromium redis-cli redis-server ip php faketime promtool venv clients openssl helm actionlint'
long-test-tools: test-tools
	$(BUILD) '$(NEED) node queues redis-7.4'
lint-tools: test-tools
	$(BUILD) '$(NEED) venv linters'
web-packages:
	$(BUILD) '$(NEED) node web'
npm-packages:
	$(BUILD) '$(NEED) node npm-package'
wasm-pack:
	$(BUILD) '$(NEED) wasm-pack'

# ---- Building. Cargo, xtask and the rule for web/dist each do nothing if their inputs are unchanged.

RELEASE_BIN := $(CURDIR)/target/release/kvorum
# Which modules go into wasm/npm/dist, and so into the page: dev or release.
FLAVOR := dev
# xtask runs for seconds, and optimizing it takes minutes.
BINDGEN = $(CARGO) run $(UNOPTIMIZED) --locked -p kvorum-xtask -- bindgen $(if $(filter dev,$(FLAVOR)),--dev)
WASM_OPT = $(if $(filter release,$(FLAVOR)),npm-packages)

.PHONY: build wasm web server-library server optimized-library optimized-server cluster-module store-module page
build: ## The optimized server, into target/release/kvorum, with the page that was built last
	$(STEP) '$(CARGO) build --release --locked -p kvorum-server'
wasm: ## The optimized modules and their bindings, into wasm/npm/dist
	@$(MAKE) FLAVOR=release store-module
web: ## The optimized page, into web/dist; a server that is built afterwards carries it
	@$(MAKE) FLAVOR=release page

# The library does not contain the page, so the two are built side by side.
server-library:
	$(BUILD) '$(CARGO) build --locked -p kvorum-server --lib'
server: server-library page
	$(BUILD) '$(CARGO) build --locked -p kvorum-server'
optimized-library:
	$(BUILD) '$(CARGO) build --release --locked -p kvorum-server --lib'
optimized-server: optimized-library page store-module
	$(BUILD) '$(CARGO) build --release --locked -p kvorum-server'

cluster-module: wasm-target $(WASM_OPT)
	$(BUILD) '$(BINDGEN) kvorum.wasm'
store-module: cluster-module
	$(BUILD) '$(BINDGEN) store.wasm'
wasm/npm/dist/kvorum.wasm: cluster-module ;

# Folders are among them, so that a removed file counts too.
PAGE_INPUTS := $(shell find web/src wasm/npm/lib) $(wildcard web/*.html web/*.js web/*.ts web/*.json)
page: web/dist/index.html
# The compiler cannot know that a page has appeared where there was none: native-server/embed says why.
web/dist/index.html: wasm/npm/dist/kvorum.wasm $(PAGE_INPUTS) | web-packages
	@tests/tools/step.py --quiet page 'touch native-server/src/main.rs && cd web && npm run --silent build'

# ---- Checks of the source

.PHONY: fmt tidy clippy lint no-std
fmt:
	$(STEP) '$(CARGO) fmt --all --check'
tidy:
	$(STEP) '$(CARGO) test --quiet --locked -p kvorum-tidy && tests/peers/summary.py --check'
clippy: rust-tools
	$(BUILD) '$(CARGO) clippy --workspace --all-targets --locked -- -D warnings'
lint: lint-tools store-module npm-packages ## ruff, mypy, shellcheck, eslint and tsc on the files that are not exempt
	$(STEP) tests/lint/run.sh
# The modules show the same for WebAssembly.
no-std: rust-tools ## The core compiles without std, for bare metal
	$(BUILD) '$(CARGO) check --profile wasm-dev --locked -p kvorum-core --no-default-features --target thumbv7em-none-eabihf'

# ---- Rust tests

.PHONY: unit-core unit-core-long unit-server unit-wasm process-build process-test fuzz-short miri
unit-core:
	$(STEP) '$(CARGO) test --quiet --locked -p kvorum-core --lib -- $(TEST)'
unit-core-long:
	$(STEP) 'KVORUM_TESTS=long $(CARGO) test --quiet --locked -p kvorum-core --lib -- one_topology_for_each_epoch voters_that_crash'
# Optimizing the server once more takes longer than these tests run without it. Unoptimized code needs more stack.
unit-server:
	$(STEP) 'RUST_MIN_STACK=16777216 $(CARGO) test --quiet --config profile.dev.package.kvorum-server.opt-level=0 $(NATIVE) \
		--lib -- $(TEST)$(if $(TEST),, && $(CARGO) test --quiet $(NATIVE) -p kvorum-core --doc)'
unit-wasm:
	$(STEP) '$(CARGO) test --quiet $(UNOPTIMIZED) --locked -p kvorum-wasm --lib -- $(TEST)'

process-build: server
	$(BUILD) '$(CARGO) build $(NATIVE) --test "*"'
process-test: $(if $(RECORD),long-)test-tools $(if $(filter processes,$(SUITE)),,store-module npm-packages) ## Real nodes, side by side. TEST=TEXT picks tests by name, from SUITE=processes or another one
	$(STEP) 'tests/tools/process_tests.py --suite "$(SUITE)" $(if $(RECORD),--record) $(TEST)'

fuzz-short: ## Random bytes for every decoder, from a new seed
	$(STEP) 'KVORUM_FUZZ=$(or $(KVORUM_FUZZ),10) KVORUM_FUZZ_SEED=$(or $(KVORUM_FUZZ_SEED),$(shell date +%s)) \
		$(CARGO) test --quiet --locked -p kvorum-core --lib any_bytes'
miri: wasm-target ## The core's small tests under Miri, if there is a nightly toolchain
	$(STEP) tests/tools/miri.sh

# ---- The simulator

SEEDS ?= 0..10000
WITHIN ?= 500
KINDS := --many-pages --late-trees --collecting --leaving --strong --filling --clocks --away --old-folders --lost-disks --queues
# The server is not among the packages: it refuses to build with named bugs.
SABOTAGE := $(CARGO) run --quiet --locked -p kvorum-tests --features sabotage --bin soak --

.PHONY: soak-short soak-long soak sabotage sabotage-recorded sabotage-long sabotage-record
soak-short: ## 20 seeds of the simulator, and 3 of each other kind
	$(STEP) '$(CARGO) build --quiet $(NATIVE) --bin soak && $(call seeds,target/debug/soak,0..20,0..3)'
soak-long: optimized-library ## The next seeds, optimized: up to 300, and up to 100 of each other kind
	$(STEP) '$(CARGO) build --quiet --release $(NATIVE) --bin soak && $(call seeds,target/release/soak,20..300,3..100)'
seeds = $(1) seeds $(2) --twice 20 && for kind in $(KINDS); do $(1) seeds $(3) $$kind || exit 1; done
soak: ## Many seeds: SEEDS=A..B (default 0..10000), KIND=--strong, another profile, or --all
	$(STEP) '$(CARGO) build --quiet $(NATIVE) --bin soak && target/debug/soak seeds $(SEEDS) $(KIND)'

sabotage: ## Every named bug is caught by its checker within WITHIN seeds
	$(STEP) '$(SABOTAGE) sabotage --within $(WITHIN)'
sabotage-recorded: ## Every named bug at its recorded seed, and 10 seeds without one
	$(STEP) '$(SABOTAGE) recorded tests/data/sabotage.txt --more 10'
sabotage-long:
	$(STEP) '$(SABOTAGE) seeds 10..50'
sabotage-record: ## Finds a new seed for each named bug that its recorded seed has stopped showing
	$(STEP) '$(SABOTAGE) record tests/data/sabotage.txt --within $(WITHIN)'

# ---- The npm package and the page

# What the tests below compare with, or start as live nodes.
SERVER = $(if $(filter dev,$(FLAVOR)),server,optimized-server)

.PHONY: wasm-test wasm-test-node wasm-test-browser wasm-test-long page-test page-check page-test-browser page-test-long
wasm-test: wasm-test-node wasm-test-browser ## The package: its tests in Node, its types, the same digests in a page, stores in a browser
wasm-test-node: store-module npm-packages $(SERVER)
	$(STEP) 'cd wasm/npm && npm run --silent test && npm run --silent test:types'
wasm-test-browser: wasm-test-node test-tools
	$(STEP) 'cd wasm/npm && npm run --silent test:browser'
wasm-test-long: store-module npm-packages $(SERVER) test-tools
	$(STEP) 'cd wasm/npm && npm run --silent test:long'

page-test: page-check page-test-browser ## The page: types, lint, units, and a real browser, simulated and live
page-check: page store-module
	$(STEP) 'cd web && npm run --silent check && npm run --silent lint && npm run --silent test'
page-test-browser: page-check $(SERVER) test-tools
	$(STEP) 'cd web && npm run --silent test:e2e'
page-test-long: page $(SERVER) test-tools
	$(STEP) 'cd web && npm run --silent test:long'

# ---- Measuring and publishing

.PHONY: bench wasm-bench page-bench screenshots tarball tarball-test npm npm-check publish dist dist-check kubernetes clean
bench: build ## Figures of the optimized server against peers; ONLY=targets for those alone, ALL=1 for all peers; writes docs/bench.md
	$(NEED) $(if $(filter servers engines,$(ONLY)),,cc valkey kvrocks) redis-server redis-cli $(if $(filter targets,$(ONLY)),,etcd rocksdb)
	tests/peers/bench.sh
wasm-bench: build wasm ## Events a second in the optimized module against native, sizes, and a Store in an HTTP server
	node wasm/npm/bench.mjs
	node wasm/npm/test/server-bench.mjs
page-bench: web ## What a frame of the optimized page and an open Overview cost, how soon they are there: figures, not a test
	@$(MAKE) build
	$(NEED) chromium
	cd web && node test/e2e/bench.mjs && KVORUM_BIN="$(RELEASE_BIN)" node test/e2e/overview-bench.mjs
screenshots: web ## The pictures in docs/screenshots, from the optimized page
	@$(MAKE) build
	$(NEED) chromium
	cd web && KVORUM_BIN="$(RELEASE_BIN)" node test/screenshots.mjs

# As it is published: by wasm-pack, which must find the tools of our versions and download none. Each module has a folder of its
# own, for wasm-pack optimizes every module that lies beside its output, and the second time makes it pack worse.
NPM_OUT := target/npm
PACK_TOOLS := $(CURDIR)/$(NPM_OUT)/bin:$(CURDIR)/.tools/cargo/bin:$(CURDIR)/.tools/wasm-pack/bin:$(CURDIR)/wasm/npm/node_modules/.bin
# It is packed from a copy, so that wasm/npm/dist stays as other steps need it.
tarball: wasm-target npm-packages wasm-pack
	@rm -rf $(NPM_OUT) && mkdir -p $(NPM_OUT)/bin $(NPM_OUT)/package/dist
	$(BUILD) '$(CARGO) build $(UNOPTIMIZED) --locked -p kvorum-xtask --bin bindgen && \
		cp target/wasm-dev/bindgen $(NPM_OUT)/bin/wasm-bindgen && for crate in wasm wasm/store; do \
		PATH="$(PACK_TOOLS):$$PATH" wasm-pack build $$crate --target web \
			--profile wasm-release --mode no-install --no-pack --no-typescript --out-dir "$(CURDIR)/$(NPM_OUT)/$$crate" -- --locked || exit 1; \
		mv $(NPM_OUT)/$$crate/kvorum_*.js $(NPM_OUT)/package/dist/ || exit 1; \
	done'
	@mv $(NPM_OUT)/wasm/kvorum_wasm_bg.wasm $(NPM_OUT)/package/dist/kvorum.wasm
	@mv $(NPM_OUT)/wasm/store/kvorum_store_bg.wasm $(NPM_OUT)/package/dist/store.wasm
	@cp -R $(filter-out %/dist %/node_modules,$(wildcard wasm/npm/*)) $(NPM_OUT)/package/
	@cd $(NPM_OUT)/package && npm pack --silent --pack-destination ..
tarball-test:
	$(STEP) 'KVORUM_BIN="$(RELEASE_BIN)" node wasm/npm/test/package.mjs $(NPM_OUT)/kvorum-*.tgz && \
		node wasm/npm/test/setups.mjs $(NPM_OUT)/kvorum-*.tgz'
npm: tarball ## The optimized package `kvorum` as it is published, a tarball in target/npm
	rm -rf wasm/npm/dist && cp -R $(NPM_OUT)/package/dist wasm/npm/
npm-check: build npm ## That tarball in a fresh project: in Node, in a page and a worker, with Vite, Vitest and esbuild; publint, attw, sizes
	$(NEED) chromium
	@$(MAKE) tarball-test
publish: npm-check ## That tarball to npm, the core to crates.io; DRY_RUN=--dry-run uploads nothing
	npm publish $(DRY_RUN) --access public $(NPM_OUT)/kvorum-*.tgz
	$(CARGO) publish $(DRY_RUN) --locked -p kvorum-core

# musl, because a static glibc still loads shared libraries to look up host names.
STATIC := $(shell uname -m)-unknown-linux-musl
dist: web ## An optimized static Linux binary with the page, a tarball, a .deb and the context of an image, into target/packages
	$(NEED) musl dpkg-deb
	CC_$(subst -,_,$(STATIC))=musl-gcc $(CARGO) build --profile dist --locked -p kvorum-server --target $(STATIC)
	deploy/pack.sh target/$(STATIC)/dist/kvorum target/packages
dist-check: dist ## That binary in an empty root folder, and the .deb under systemd in a throw-away Debian; needs root or sudo
	$(NEED) curl redis-cli ip debian-root
	tests/dist/empty-root.sh target/packages/kvorum
	tests/dist/deb.sh target/packages/kvorum_*.deb
kubernetes: ## Renders deploy/kubernetes.yaml from the Helm chart
	$(NEED) helm
	PATH="$$PATH:.tools/helm/bin" deploy/render.sh >deploy/kubernetes.yaml

clean: ## Forget what was built and what the demo left
	rm -rf target target-* .kvorum-demo .tools web/dist wasm/npm/dist
