# Kvorum. `make demo` runs it and `make test` tests it; both install what a bare machine lacks.
#
# You need rustup with Rust 1.100, Node 26 and Python 3. Everything is built with the everyday profile (`dev` in
# Cargo.toml), except by the targets whose description says "optimized".

CARGO ?= cargo
export CARGO
MAKEFLAGS += --no-print-directory
.DELETE_ON_ERROR:

# Each runs a command line and prints its seconds. Side by side, BUILD shows the command's output only if it fails.
STEP = @tests/tools/step.py $@
BUILD = @tests/tools/step.py --quiet $@
# Runs a tier, and adds up the tests of its steps.
TALLY := tests/tools/tally.py
# Makes its targets at the same time. Cargo gets no job server: it would share the few slots with steps that only wait.
SIDE_BY_SIDE = KVORUM_SIDE_BY_SIDE=1 $(MAKE) -s -j5
NEED := tests/tools/need.sh
# The nextest that need.sh has installed, or else the machine's own.
NEXTEST = $(shell command -v .tools/nextest/bin/cargo-nextest || echo $(CARGO)) nextest
# With the server among the packages, cargo picks the same features as for the binary, and compiles the core only once.
NATIVE := --locked -p kvorum-server -p kvorum-tests -p kvorum-embed
# Only the command line sets these: a variable of that name in the environment must not leave tests out.
TEST :=
SUITE = $(if $(TEST),processes,*)
KIND :=
CRATE := core
# The last released commit, from whose server `make test-long` upgrades.
RELEASED := 746d68cd
UNOPTIMIZED := --config profile.wasm-dev.opt-level=0 --profile wasm-dev

.PHONY: help
help: ## What there is to make
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 20

# ---- The everyday commands

.PHONY: demo dev check test ci test-long
demo: ## A 5-node cluster on this machine with 171,075 cities in it, and the page that shows it; Ctrl-C ends it
	@echo "building the server and its page: 5 to 10 minutes the first time, on two cores"
	@$(SIDE_BY_SIDE) server demo-tools
	native-server/demo/demo.sh
dev: ## The server with its page, into target/debug/kvorum, and both modules of the npm package
	@$(SIDE_BY_SIDE) server store-module

check: fmt tidy unit-$(CRATE) ## Format, house rules, and the unit tests of CRATE: core, server or wasm. TEST=TEXT picks tests by name

# KVORUM_TESTS tells the runners which tier to take. CONTRIBUTING.md says what belongs in each.
test: ## The quick tests: the core, real nodes, released folders, the simulator, the package and the page
	@echo "building the server, its page and the tests, and running the quick ones. CONTRIBUTING.md says how long that takes"
	@$(TALLY) $@ '$(MAKE) KVORUM_TESTS=quick test-steps'
ci: ## Every kind of check once: `make test`, linters, the other tests, stock clients, named bugs. A skipped test fails
	@$(TALLY) --no-skips $@ '$(MAKE) test && $(MAKE) KVORUM_TESTS=ci ci-steps'
test-long: ## The heavy tests, new seeds, browser matrices, the optimized builds, the tarball and the packages
	@$(TALLY) $@ '$(MAKE) KVORUM_TESTS=long FLAVOR=release FIRST_SEED=$(FIRST_SEED) test-long-steps'

# Process tests come after the builds and on their own: they fill both cores, and some of them need a quiet machine.
.PHONY: test-steps ci-steps test-long-steps
test-steps:
	@$(SIDE_BY_SIDE) unit-core soak-quick wasm-test-node wasm-test-browser page-test-browser
	@$(MAKE) process-test
ci-steps:
	@$(SIDE_BY_SIDE) fmt tidy lint clippy no-std unit-server examples unit-wasm soak-ci sabotage-recorded wasm-test page-test
	@$(MAKE) process-test
test-long-steps:
	@$(SIDE_BY_SIDE) optimized-server tarball soak-long sabotage-long unit-core-long fuzz-short valgrind long-test-tools released-server
	@KVORUM_BIN="$(RELEASE_BIN)" $(SIDE_BY_SIDE) wasm-test-long page-test-long
	@$(MAKE) tarball-test
	@KVORUM_BIN="$(RELEASE_BIN)" KVORUM_FORMER_BIN="$(CURDIR)/target/released/$(RELEASED)/kvorum" $(MAKE) process-test
	@tests/tools/step.py dist-check 'tests/dist/if-possible.sh $(MAKE) dist-check'

# The order within a tier. Only one cargo at a time can build in target/debug, so those steps form a chain. A compiler often
# uses one core only, so the other steps run beside that chain.
ifdef KVORUM_SIDE_BY_SIDE
ifeq ($(KVORUM_TESTS),quick)
unit-core: | process-build
page-test-browser: | wasm-test-browser
else ifeq ($(KVORUM_TESTS),ci)
fmt: | rust-tools
tidy: | server
clippy: | tidy
unit-server: | clippy
examples: | unit-server
sabotage-recorded: | examples
soak-ci: | page-test-browser
unit-wasm: | no-std
no-std: | store-module
page-test-browser: | page-check
else
valgrind: | long-test-tools
# wasm-pack then finds the modules compiled.
tarball: | store-module
endif
endif

# ---- Tools

.PHONY: wasm-target rust-tools nextest demo-tools browser test-tools long-test-tools lint-tools web-packages npm-packages wasm-pack
wasm-target:
	$(BUILD) '$(NEED) wasm-target'
# Two runs of rustup must not overlap, nor two of apt.
rust-tools: wasm-target
	$(BUILD) '$(NEED) rust bare-metal-target'
nextest:
	$(BUILD) '$(NEED) nextest'
demo-tools:
	$(BUILD) '$(NEED) node redis-cli curl'
browser:
	$(BUILD) '$(NEED) node chromium'
test-tools: browser
	$(BUILD) '$(NEED) redis-cli redis-server ip php faketime promtool venv clients openssl helm actionlint'
long-test-tools: test-tools
	$(BUILD) '$(NEED) node queues redis-7.4 redis-8.8 valkey-9 kvrocks-2 kubernetes'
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

.PHONY: build wasm web server-library server optimized-library optimized-server released-server cluster-module store-module page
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
released-server: ## The server of the commit RELEASED, from the history, into target/released/COMMIT/kvorum
	$(BUILD) 'tests/tools/released.sh $(RELEASED)'

cluster-module: wasm-target $(WASM_OPT)
	$(BUILD) '$(BINDGEN) kvorum.wasm'
store-module: cluster-module
	$(BUILD) '$(BINDGEN) store.wasm'
wasm/npm/dist/kvorum.wasm: cluster-module ;

# Folders are among them, so that a removed file counts too.
PAGE_INPUTS := $(shell find web/src web/public wasm/npm/lib) $(wildcard web/*.html web/*.js web/*.ts web/*.json)
page: web/dist/index.html
# The compiler cannot know that a page has appeared where there was none: native-server/embed says why.
web/dist/index.html: wasm/npm/dist/kvorum.wasm $(PAGE_INPUTS) | web-packages
	@tests/tools/step.py --quiet page 'touch native-server/src/main.rs && cd web && npm run --silent build'

# ---- Checks of the source

.PHONY: fmt tidy clippy lint no-std
fmt:
	$(STEP) '$(CARGO) fmt --all --check'
tidy: nextest
	$(STEP) '$(UNIT_TESTS) --locked -p kvorum-tidy && tests/peers/summary.py --check'
clippy: rust-tools
	$(BUILD) '$(CARGO) clippy --workspace --all-targets --locked -- -D warnings'
lint: lint-tools store-module npm-packages ## ruff, mypy, shellcheck, eslint and tsc on the files that are not exempt
	$(STEP) tests/lint/run.sh
# The modules show the same for WebAssembly, and so for 32 bits.
no-std: rust-tools ## The core compiles without std, for bare metal
	$(BUILD) '$(CARGO) check --profile wasm-dev --locked -p kvorum-core --no-default-features --target x86_64-unknown-none'

# ---- Rust tests

# It prints only the tests that fail or are slow.
UNIT_TESTS = $(NEXTEST) run --cargo-quiet --status-level slow

.PHONY: unit-core unit-core-long unit-server examples valgrind unit-wasm process-build process-test fuzz-short
unit-core unit-core-long unit-server unit-wasm process-test fuzz-short: nextest
unit-core:
	$(STEP) '$(UNIT_TESTS) --locked -p kvorum-core --lib $(TEST)'
unit-core-long:
	$(STEP) 'KVORUM_TESTS=long $(UNIT_TESTS) --locked -p kvorum-core --lib'
# Optimizing the server once more takes longer than these tests run without it. Unoptimized code needs more stack.
SERVER_LIBRARIES := --config profile.dev.package.kvorum-server.opt-level=0 $(NATIVE) --lib
LARGE_STACK := RUST_MIN_STACK=16777216
# nextest runs no doc tests, and no examples without a harness.
unit-server:
	$(STEP) '$(LARGE_STACK) $(UNIT_TESTS) $(SERVER_LIBRARIES) $(or $(TEST),&& $(CARGO) test --quiet $(NATIVE) -p kvorum-core --doc)'
# With the server among the packages, they share its build of the core.
examples:
	$(STEP) '$(CARGO) test $(NATIVE) -p kvorum-core --examples'
VALGRIND := valgrind --quiet --error-exitcode=9 --leak-check=full --errors-for-leak-kinds=definite --show-leak-kinds=definite
# The tests that are left out measure time, or take many minutes there. With `cargo test`, valgrind loads the program only once.
valgrind: ## The tests of the bridge to Lua under valgrind
	$(BUILD) '$(NEED) valgrind'
	$(STEP) '$(LARGE_STACK) $(CARGO) test --quiet $(SERVER_LIBRARIES) --config "target.\"cfg(all())\".runner = \"$(VALGRIND)\"" \
		-- script::lua --skip long --skip patterns'
unit-wasm:
	$(STEP) '$(UNIT_TESTS) $(subst --profile,--cargo-profile,$(UNOPTIMIZED)) --locked -p kvorum-wasm --lib $(TEST)'

process-build: server
	$(BUILD) '$(CARGO) build $(NATIVE) --test "*"'
# Quick tests need nothing but the server.
ifneq ($(KVORUM_TESTS),quick)
process-test: $(if $(filter long,$(KVORUM_TESTS)),long-)test-tools $(if $(filter processes,$(SUITE)),,store-module npm-packages)
endif
PROFILE = $(or $(filter-out short,$(KVORUM_TESTS)),ci)
REPORT = target/nextest/$(PROFILE)/junit.xml
SUITES = $(NATIVE) --test "$(SUITE)"
# The profile `ci` contains the quick tests, which `make ci` has already run.
NOT_QUICK = -E "all() $$($(NEXTEST) list --cargo-quiet --profile quick -T oneline $(SUITES) | sed -E "s/(.*) (.*)/- (binary_id(=\1) \& test(=\2))/")"
PICKED = $(if $(TEST),--ignore-default-filter $(TEST),$(if $(filter ci,$(KVORUM_TESTS)),$(NOT_QUICK)))
# These tests mostly wait for their nodes, so four run for each core. Memory and disk set that limit.
THREADS = $(shell echo $$((4 * $$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN))))
process-test: export KVORUM_BIN ?= $(abspath $(or $(CARGO_TARGET_DIR),target))/debug/kvorum
process-test: ## Real nodes, side by side. TEST=TEXT picks tests by name, from SUITE=processes or another one
	$(STEP) 'rm -f $(REPORT) && $(CARGO) build $(SUITES) --bin kvorum && \
		$(NEXTEST) run --cargo-quiet --profile $(PROFILE) --test-threads $(THREADS) $(SUITES) $(PICKED); \
		status=$$?; tests/tools/figures.py $(REPORT) && exit $$status'

fuzz-short: ## Random bytes for every decoder, from a new seed
	$(STEP) 'KVORUM_FUZZ=$(or $(KVORUM_FUZZ),10) KVORUM_FUZZ_SEED=$(or $(KVORUM_FUZZ_SEED),$(shell date +%s)) \
		$(UNIT_TESTS) --locked -p kvorum-core --lib any_bytes'

# ---- The simulator

SEEDS ?= 0..10000
WITHIN ?= 1000
# Long runs that begin a second apart share no seed.
FIRST_SEED := $(shell date +%s)0000
# The server is not among the packages: it refuses to build with named bugs.
SABOTAGE := $(CARGO) run --quiet --locked -p kvorum-tests --features sabotage --bin soak --

.PHONY: soak-quick soak-ci soak-long soak sabotage sabotage-recorded sabotage-long sabotage-record
# With --all the profiles take turns, so 50 runs are two seeds of each. From 100 runs on, each checker must have work.
soak-quick: process-build
	$(STEP) 'target/debug/soak seeds 0..50 --all'
soak-ci: process-build
	$(STEP) 'target/debug/soak seeds 50..200 --all && target/debug/soak seeds 10..20'
soak-long: optimized-library ## 1,600 new runs of all profiles, and 6 with 100 nodes, optimized; FIRST_SEED=N repeats them
	$(STEP) '$(CARGO) build --quiet --release $(NATIVE) --bin soak && \
		target/release/soak seeds $(FIRST_SEED)..$$(($(FIRST_SEED) + 1600)) --all --twice 20 && \
		target/release/soak seeds $(FIRST_SEED)..$$(($(FIRST_SEED) + 6)) --all --nodes 100 && target/release/soak traffic'
soak: ## Many seeds: SEEDS=A..B (default 0..10000), KIND=--strong, another profile, or --all
	$(STEP) '$(CARGO) build --quiet $(NATIVE) --bin soak && target/debug/soak seeds $(SEEDS) $(KIND)'

sabotage: ## Every named bug is caught by its checker within WITHIN seeds
	$(STEP) '$(SABOTAGE) sabotage --within $(WITHIN)'
sabotage-recorded: ## Every named bug at its recorded seed, and the same run without it
	$(STEP) '$(SABOTAGE) recorded tests/data/sabotage.txt'
sabotage-long:
	$(STEP) '$(SABOTAGE) seeds $(FIRST_SEED)..$$(($(FIRST_SEED) + 40))'
sabotage-record: ## Finds a new seed for each named bug that its recorded seed has stopped showing
	$(STEP) '$(SABOTAGE) record tests/data/sabotage.txt --within $(WITHIN)'

# ---- The npm package and the page

# What the tests below compare with, or start as live nodes.
SERVER = $(if $(filter dev,$(FLAVOR)),server,optimized-server)

.PHONY: wasm-test wasm-test-node wasm-test-types wasm-test-browser wasm-test-long page-test page-check page-test-browser page-test-long
wasm-test: wasm-test-node wasm-test-types wasm-test-browser ## The package: its tests in Node, its types, the same digests in a page, stores in a browser
wasm-test-node: store-module npm-packages $(SERVER)
	$(STEP) 'cd wasm/npm && npm run --silent test'
wasm-test-types: store-module npm-packages
	$(STEP) 'cd wasm/npm && npm run --silent test:types'
wasm-test-browser: wasm-test-node browser
	$(STEP) 'cd wasm/npm && npm run --silent test:browser'
wasm-test-long: store-module npm-packages $(SERVER) browser
	$(STEP) 'cd wasm/npm && npm run --silent test:long'

page-test: page-check page-test-browser ## The page: types, lint, units, and a real browser, simulated and live
page-check: page store-module
	$(STEP) 'cd web && npm run --silent check && npm run --silent lint && npm run --silent test'
page-test-browser: page $(SERVER) $(if $(filter quick,$(KVORUM_TESTS)),browser,test-tools)
	$(STEP) 'cd web && npm run --silent test:e2e'
page-test-long: page $(SERVER) test-tools
	$(STEP) 'cd web && npm run --silent test:long'

# ---- Measuring and publishing

.PHONY: bench wasm-bench page-bench screenshots tarball npm-pack tarball-test npm npm-check publish dist dist-check kubernetes clean
bench: build ## The optimized server against peers, into docs/reference/benchmarks.md; ALL=1 adds special loads and the storage engine
	$(NEED) cc valkey kvrocks queues $(if $(ALL),redis-server redis-cli etcd rocksdb)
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

# As it is published: by wasm-pack, which must find the tools of our versions and download none.
NPM_OUT := target/npm
PACK_TOOLS := $(CURDIR)/$(NPM_OUT)/bin:$(CURDIR)/.tools/cargo/bin:$(CURDIR)/.tools/wasm-pack/bin
OPTIMIZE = wasm/npm/node_modules/.bin/wasm-opt $(shell grep '^-' wasm/wasm-opt.txt) --strip-debug
# The repository's address, as https://HOST/OWNER/NAME. npm's trusted publishing wants the package to name the one that the workflow runs in.
REPOSITORY := $(if $(GITHUB_REPOSITORY),$(GITHUB_SERVER_URL)/$(GITHUB_REPOSITORY))
# It is packed from a copy, so that wasm/npm/dist stays as other steps need it.
tarball: wasm-target npm-packages wasm-pack
	@rm -rf $(NPM_OUT) && mkdir -p $(NPM_OUT)/bin $(NPM_OUT)/package/dist
	$(BUILD) '$(CARGO) build $(UNOPTIMIZED) --locked -p kvorum-xtask --bin bindgen && \
		cp target/wasm-dev/bindgen $(NPM_OUT)/bin/wasm-bindgen && for crate in wasm wasm/store; do \
		PATH="$(PACK_TOOLS):$$PATH" wasm-pack build $$crate --target web \
			--profile wasm-release --mode no-install --no-pack --no-typescript --out-dir "$(CURDIR)/$(NPM_OUT)/$$crate" -- --locked || exit 1; \
		mv $(NPM_OUT)/$$crate/kvorum_*.js $(NPM_OUT)/package/dist/ || exit 1; \
	done'
	$(BUILD) '$(OPTIMIZE) $(NPM_OUT)/wasm/kvorum_wasm_bg.wasm -o $(NPM_OUT)/package/dist/kvorum.wasm && \
		$(OPTIMIZE) $(NPM_OUT)/wasm/store/kvorum_store_bg.wasm -o $(NPM_OUT)/package/dist/store.wasm'
	@cp -R $(filter-out %/dist %/node_modules,$(wildcard wasm/npm/*)) $(NPM_OUT)/package/
	@$(MAKE) npm-pack
npm-pack:
ifneq ($(REPOSITORY),)
	@cd $(NPM_OUT)/package && npm pkg set repository.type=git 'repository.url=git+$(REPOSITORY:.git=).git' repository.directory=wasm/npm
endif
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
	CARGO="$(CARGO)" deploy/publish.sh $(DRY_RUN) $(NPM_OUT)/kvorum-*.tgz kvorum-core

# musl, because a static glibc still loads shared libraries to look up host names.
STATIC := $(shell uname -m)-unknown-linux-musl
DIST_BIN := $(CURDIR)/target/$(STATIC)/dist/kvorum
# $(call build-static,RUSTFLAGS). Requests and replies are moved without a call of `memcpy`, which is slow in musl.
build-static = CC_$(subst -,_,$(STATIC))=musl-gcc RUSTFLAGS="-Cllvm-args=-max-store-memcpy=24 $1" \
	$(CARGO) build --profile dist --locked -p kvorum-server --target $(STATIC)

# Profile-guided optimization: a first build counts what runs under everyday loads.
.PHONY: instrumented-server static-server
instrumented-server:
	$(NEED) musl llvm-tools redis-cli
	$(call build-static,-Cprofile-generate) --target-dir target/pgo
target/pgo/$(STATIC)/dist/kvorum: instrumented-server ;
target/pgo/kvorum.profdata: target/pgo/$(STATIC)/dist/kvorum deploy/train.sh
	deploy/train.sh $< $@
static-server: target/pgo/kvorum.profdata
	$(call build-static,-Cprofile-use=$(CURDIR)/$<)

dist: web ## An optimized static Linux binary with the page, a tarball, a .deb, packages for npm and the context of an image, into target/packages
	$(NEED) dpkg-deb
	@$(MAKE) static-server
	deploy/pack.sh "$(DIST_BIN)" target/packages
	REPOSITORY='$(REPOSITORY)' deploy/pack-npm.sh "$(DIST_BIN)" target/packages/image/LICENSES target/packages
dist-check: dist ## That binary in an empty root folder, and the .deb under systemd in a throw-away Debian; needs root or sudo
	$(NEED) curl redis-cli ip debian-root
	tests/dist/empty-root.sh target/packages/kvorum
	tests/dist/deb.sh target/packages/kvorum_*.deb
kubernetes: ## Renders deploy/kubernetes.yaml from the Helm chart
	$(NEED) helm
	PATH="$$PATH:.tools/helm/bin" deploy/render.sh >deploy/kubernetes.yaml

clean: ## Forget what was built and what the demo left
	rm -rf target target-* .kvorum-demo .tools web/dist wasm/npm/dist
