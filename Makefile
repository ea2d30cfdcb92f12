# pxrun: what developers and CI run. `make help` lists the targets.

GO      ?= go
VERSION ?=
LDFLAGS := -s -w $(if $(VERSION),-X github.com/pxrun/pxrun/cli.Version=$(VERSION))
# In a clone, the version comes from the tag or commit, whatever GOFLAGS says.
STAMP = $(shell git rev-parse HEAD >/dev/null 2>&1 && echo -buildvcs=true)
FUZZTIME ?= 10s
FOR ?=
TESTFLAGS ?=
PACKAGES ?=
DIST := dist

# having PATTERN,FILES: the packages whose tests have a line like that.
having = $(patsubst %/,./%,$(sort $(dir $(shell git grep --untracked -l '$(1)' -- $(2)))))
ALL = $(shell $(GO) list ./... | sed 's,^github.com/pxrun/pxrun,.,')
# These play whole stories on the lab. Those in simulated time never wait, and cost less when few run at once.
SIMULATED := ./test/rolling ./test/kinds ./test/night ./test/programs ./test/failures ./test/screens
STORIES := $(SIMULATED) ./cli
# One story for each main job, and what else `make test` wants of those packages.
MAIN_JOBS := TestFreshNodesGetTheirNetworkAndFormACluster TestPoolsStoragesAndAGuestAreOnePlan \
  TestAnUpgradeBesideAutoRebalance/static TestMajorUpgrade/cluster_of_two TestOneFiringIsOneRun \
  TestEachClusterHasItsOwnNight TestARecoveryBringsBackAll TestADeadNodeIsReplacedOnly \
  TestAPlannedStopAndStart TestServeSignsIn TestScripts/(drift|import|lua-run|status)$$ \
  TestEveryKindHasACase TestEveryStateModuleIsDrawn TestReference OfTheManual
MAIN := '$(subst $() ,|,$(MAIN_JOBS))'
# The packages that have such a test. Linking one of the others would take seconds, and run nothing.
MAIN_NAMES := $(foreach job,$(MAIN_JOBS),$(firstword $(subst /, ,$(job))))
MAIN_STORIES = $(filter $(STORIES),$(call having,$(subst $() ,\|,$(MAIN_NAMES)),$(STORIES:%='%/*_test.go')))
# Their tests on the lab are left to `make scenarios`.
LAB_MODULES = $(call having,labkit\.,'modules/*_test.go')

# The program is built without cgo, and so are the tests: everything is compiled once, and without tables for debuggers. The compiler and the tests take a
# quarter less time when their garbage is collected less often. `make lint` has `go vet`.
export GOFLAGS := $(GOFLAGS) -gcflags=all=-dwarf=false
unexport PXRUN_LAB
# The demo and the checks share one compilation without inlining, which saves a quarter of the time. Go's runtime and its
# internal packages keep it, because tests spend their time there. `make build`, packages and releases are fully optimised.
# Keep the patterns few: the go command compiles each one again for every dependency of every test.
NO_INLINING := '-gcflags=all=-l -dwarf=false' -gcflags=runtime=-dwarf=false -gcflags=internal/...=-dwarf=false
demo demo-night quick test stories simulations e2e e2e-vm accept mutants lint generate expected api verify: GOFLAGS += $(NO_INLINING)
# The race detector needs its own compilation, and makes each call costly. There, the libraries and the lab keep their inlining.
race: GOFLAGS += '-gcflags=work=-l -dwarf=false' -gcflags=./lab/...=-dwarf=false
PLAIN := CGO_ENABLED=0 GOGC=800 GOMEMLIMIT=1GiB
TEST  := test -vet=off $(TESTFLAGS)
# Most tests wait for simulated nodes, so more of them run at once than there are processors.
# Simulated time has its own limits, so the time-out is wide enough for a busy machine.
PROCESSORS := $(shell getconf _NPROCESSORS_ONLN)
WAITING := 2
# `make test` mostly compiles, and compilers that share a processor need more time.
test: WAITING := 1
MANY   = -short -p $$(($(PROCESSORS) + $(WAITING))) -parallel 8 -timeout 1h
# Packages run side by side, on one thread each: a second one costs a lab much processor time.
# End-to-end tests and the soak use all processors.
THREADS ?= $(if $(PACKAGES),$(PROCESSORS),1)
# With few processors, whole packages keep them busy, and more threads for each compiler only add overhead.
COMPILER_THREADS := $(shell echo $$((($(PROCESSORS) + 1) / 2)))
CHECK = $(PLAIN) GOMAXPROCS=$(THREADS) $(GO) $(TEST) $(MANY)

# Where goroutines share state. The race detector needs a C compiler, and a program with it sleeps a second before it ends, unless told not to.
CONCURRENT := ./engine/... ./internal/remote/... ./internal/pve/lease ./lua/... \
  ./internal/app/journal ./internal/app/records ./internal/app/server/... ./internal/app/scheduler ./internal/app/controller
# These have one goroutine, and take the detector minutes.
SEQUENTIAL := TestScenarioRunaways|TestScenarioGeneratedPrograms|TestScenarioSyntaxThatNests|TestScenarioWhatIsCharged|TestWrongArguments
# Ciphers and hashes share nothing, and are many times slower with the detector.
ARITHMETIC := crypto/internal/fips140/edwards25519/field crypto/internal/fips140/mlkem golang.org/x/crypto/blowfish
UNWATCHED := $(foreach packages,$(ARITHMETIC),'-gcflags=$(packages)=-race=false -dwarf=false')
# Most of the scheduler and the controller runs only in stories.
CONCURRENT_STORIES := TestOneFiringIsOneRun|TestLaterWavesInstallWhat|TestATakeoverDoesNotRepeat|TestAScheduledRunCanBe|TestAnUpgradeByHandGoesOn
# Tests with the detector get one processor each (-cpu 1). Go 1.26 runs all timers of a synctest bubble in one context of the detector,
# and crashes when two threads use it at once.
RACE := CGO_ENABLED=1 GOGC=800 GOMEMLIMIT=1GiB GORACE=atexit_sleep_ms=0

# The linter looks at packages that have changed since the first release, and tells of the lines that have.
RELEASED = $(shell awk '/new-from-rev:/ { print $$2 }' .golangci.yml)
CHANGED = $(addprefix ./,$(sort $(dir $(shell git diff --name-only --diff-filter=d $(RELEASED) -- '*.go' ':!bench'))))
LINTER_VERSION := 2.12.2
# It keeps more than a GiB, and below that limit spends half its time on collecting garbage.
LINTING := CGO_ENABLED=0 GOGC=300 GOMEMLIMIT=5GiB
# Above its default limit, git stops detecting moved files, and the linter takes their old lines for new ones.
LINTING += GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=diff.renameLimit GIT_CONFIG_VALUE_0=0
# Name an installed golangci-lint, and it is not compiled.
LINTER ?= $(GO) run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(LINTER_VERSION)
ACTIONLINT ?= $(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# Scripts for nodes have no first line with #!, and no directives: their bytes are stored and compared. They are parts of longer
# scripts, and share variables with the other parts. They split words and expand patterns on purpose.
SCRIPTS   = $(shell git grep -l '^\#!' -- '*.sh' .ci/run tools/pack/debian)
FRAGMENTS = $(filter-out $(SCRIPTS),$(shell git ls-files '*.sh'))
EXPECTED := SC2034,SC2154,SC1007,SC1010,SC1090,SC2045,SC2046,SC2125,SC2254

.DEFAULT_GOAL := help
.PHONY: help build package release quick test scenarios stories simulations race mutants soak lint fmt fuzz lab docs generate expected api verify cover bench e2e e2e-vm accept demo demo-night picture clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9_-]+:.*## / { printf "  %-10s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# The compiler collects garbage only when it reaches its memory limit.
build: ## build the binary ./pxrun
	@echo 'Compiling pxrun. The first time, this takes about 2 minutes on two processors.'
	@$(PLAIN) GOGC=off GOMAXPROCS=$(COMPILER_THREADS) $(GO) build -p $(PROCESSORS) $(STAMP) -ldflags '$(LDFLAGS)' -o pxrun .

package: ## build a .deb, an archive and checksums in dist/; takes GOARCH, GOOS, VERSION, MAINTAINER
	$(PLAIN) $(GO) build $(STAMP) -trimpath -ldflags '$(LDFLAGS)' -o '$(DIST)/pxrun' .
	$(PLAIN) GOOS= GOARCH= $(GO) run -trimpath ./tools/pack -version '$(VERSION)' -out '$(DIST)' '$(DIST)/pxrun'
	@rm '$(DIST)/pxrun'

release: ## build packages, archives, an image and an apt repository in dist/release; takes SIGNING_KEY=FILE, VERSION, MAINTAINER
	@tools/release/release.sh '$(DIST)/release'

# Property tests draw the same inputs each time. `make soak` draws new ones.
quick test stories simulations race mutants: export RAPID_SEED ?= 1

quick: ## run the tests that start no lab
	@PXRUN_TEST_QUICK=1 $(CHECK) -skip '^TestScenario' $(filter-out $(STORIES) ./lab% %/labsite %/testbench %/labkit %/sshx,$(ALL))

test: ## test every package, and play each main job once; with PACKAGES, all tests of those
ifdef PACKAGES
	$(CHECK) $(PACKAGES)
else
	@$(CHECK) -skip '^TestScenario' $(filter-out $(STORIES) $(LAB_MODULES),$(ALL)) || failed=1; \
	PXRUN_TEST_QUICK=1 $(CHECK) -skip '^TestScenario' $(LAB_MODULES) || failed=1; \
	$(CHECK) -run $(MAIN) $(MAIN_STORIES) && [ -z "$$failed" ]
endif

scenarios: stories simulations ## run all other stories on the lab

stories:
	@$(CHECK) -skip $(MAIN) ./cli $(LAB_MODULES) || failed=1; \
	$(CHECK) -run '^TestScenario' $(filter-out $(STORIES) $(LAB_MODULES),$(call having,^func TestScenario,'*_test.go')) && [ -z "$$failed" ]

simulations:
	@$(CHECK) -skip $(MAIN) -parallel $(THREADS) $(SIMULATED)

race: ## run the quick tests of what has goroutines, with the race detector
	$(RACE) GOMAXPROCS=1 $(GO) $(TEST) -race $(UNWATCHED) -cpu 1 $(MANY) -skip '$(SEQUENTIAL)' $(CONCURRENT)
	$(RACE) GOMAXPROCS=1 $(GO) $(TEST) -race $(UNWATCHED) -cpu 1 $(MANY) -run '$(CONCURRENT_STORIES)' ./test/night

mutants: ## remove each listed safeguard in turn, and want a test of its package to fail; takes TOPICS
	$(PLAIN) $(GO) run ./tools/mutants $(TOPICS)

soak: ## run everything, as long as it takes or FOR=30m: all tests, most with the race detector, new mixes of faults, fuzzing
	$(RACE) PLAIN='$(PLAIN)' GO='$(GO)' tools/soak.sh $(FOR)

lint: ## check formatting and suspicious code, in what is new since the first release; needs shellcheck
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); \
	  if [ -n "$$unformatted" ]; then echo "not formatted:"; echo "$$unformatted"; exit 1; fi
	shellcheck --severity=warning $(SCRIPTS)
	shellcheck --severity=warning --shell=dash --exclude=$(EXPECTED) $(FRAGMENTS)
	$(PLAIN) $(ACTIONLINT)
	$(LINTING) $(LINTER) run $(CHANGED)
	cd bench && $(LINTING) $(LINTER) run

fmt: ## format the Go and HCL files
	gofmt -w $$($(GO) list -f '{{.Dir}}' ./...)
	$(GO) run . fmt examples

fuzz: ## run every fuzz target for FUZZTIME (10s)
	@for package in $$($(GO) list ./...); do \
	  for target in $$($(GO) test -list '^Fuzz' $$package | grep '^Fuzz'); do \
	    echo "$$package $$target"; \
	    $(GO) test -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) $$package || exit 1; \
	  done; \
	done

lab: build ## serve the simulated cluster of the example until interrupted
	./pxrun lab up -i examples/three-nodes

docs: generate ## the same as generate

generate: ## write the reference pages that come from the code
	$(PLAIN) $(GO) generate ./...
	$(PLAIN) $(GO) $(TEST) ./cli -run TestReference -update
	$(PLAIN) $(GO) $(TEST) ./runbooks -run TestFunctionsPage -update
	$(PLAIN) $(GO) $(TEST) ./internal/pve/releases -update

# Packages with expected files declare the flag -update. Scripts compare their output with a section named *.golden.
GOLDEN_PACKAGES = $(filter-out ./cli,$(call having,flag.Bool."update",'*_test.go'))
GOLDEN_SCRIPTS = $(basename $(notdir $(shell git grep --untracked -l '^cmp .*\.golden$$' -- 'cli/testdata/*.txtar')))

expected: ## rewrite the expected output of all tests; review the result with git diff
	$(CHECK) $(GOLDEN_PACKAGES) -update
	$(CHECK) ./cli -run 'TestReference|^Test(Scripts|Scenarios)$$/^($(subst $() ,|,$(GOLDEN_SCRIPTS)))$$' -update

api: ## check that the Go API is compatible with every release
	$(PLAIN) $(GO) run ./tools/apicheck -releases tools/apicheck/releases.txt

verify: generate api ## check that generated files, formatting and dependencies are current, and the Go API
	$(PLAIN) $(GO) run . fmt --check examples
	$(GO) mod verify
	$(GO) mod tidy -diff
	$(GO) -C bench mod tidy -diff
	@changed=$$(git status --porcelain); if [ -n "$$changed" ]; then echo "not committed, or not current:"; echo "$$changed"; git diff; exit 1; fi

cover: ## show the coverage of each package
	$(GO) test -short -coverprofile=cover.prof ./...
	$(GO) tool cover -func=cover.prof | tail -n 1

bench: build ## measure pxrun against plain SSH clients and Ansible on this machine
	$(GO) test -run '^$$' -bench . -benchmem ./...
	$(GO) -C bench run .

e2e: ## tests against real sshd and Debian in network namespaces; needs root
	$(PLAIN) $(GO) $(TEST) -count=1 -parallel 4 -timeout 1h -tags e2e ./test/e2e/...

e2e-vm: ## tests against a real kernel, ZFS and boot loaders in an emulated machine; needs root; takes ONLY=REGEX
	$(PLAIN) $(GO) -C test/kinds $(TEST) -count=1 -v -timeout 3h -tags e2e -run '^TestOnARealKernel$$/$(ONLY)' -args $(ARGS)

accept: ## run the acceptance scripts on the lab, or with NODE=root@ADDRESS on a disposable cluster; takes ONLY=REGEX
	$(PLAIN) $(GO) -C test/kinds $(TEST) -count=1 -v -parallel 8 -timeout 12h -run '^TestKinds$$/$(ONLY)' -args -node='$(NODE)'

demo: build ## pxrun demo: three simulated nodes are upgraded while their guests run
	@./pxrun demo

demo-night: build ## three controllers share a scheduled upgrade and one is killed, in a simulated lab
	@$(PLAIN) GO='$(GO)' ./examples/demo-night.sh

# script, of util-linux, gives the demo a terminal.
picture: build ## draw the README's pictures, from pxrun demo and pxrun serve; needs Chromium
	TERM=xterm LC_ALL=C.UTF-8 NO_COLOR= script -qc 'stty cols 80 rows 50; ./pxrun demo' /dev/null </dev/null | \
	  $(PLAIN) $(GO) run ./tools/picture docs/demo.svg
	tools/picture/page.sh ./pxrun docs/page.webp

clean: ## remove what the targets made
	rm -rf pxrun cover.prof dist
