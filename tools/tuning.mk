# The Makefile's settings: which packages each target covers, and how they are compiled and run.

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
SIMULATED := ./test/rolling ./test/kinds ./test/night ./test/programs ./test/failures ./test/screens ./test/updates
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
MAIN_SIMULATED = $(filter $(SIMULATED),$(call having,$(subst $() ,\|,$(MAIN_NAMES)),$(SIMULATED:%='%/*_test.go')))
# Their tests on the lab are left to `make scenarios`.
LAB_MODULES = $(call having,labkit\.,'modules/*_test.go')

# All targets and all clones share one compilation: without paths, cgo or tables for debuggers. The compiler and the tests take a
# quarter less time when their garbage is collected less often. `make lint` has `go vet`.
export GOFLAGS := $(GOFLAGS) -trimpath -gcflags=all=-dwarf=false
unexport PXRUN_LAB
PLAIN := CGO_ENABLED=0 GOGC=800 GOMEMLIMIT=1GiB
TEST  := test -vet=off $(TESTFLAGS)
# Most tests wait for simulated nodes, so more of them run at once than there are processors.
# Simulated time has its own limits, so the time-out is wide enough for a busy machine.
PROCESSORS := $(shell getconf _NPROCESSORS_ONLN)
WAITING := 2
MANY   = -short -p $$(($(PROCESSORS) + $(WAITING))) -parallel 8 -timeout 1h
# Packages run side by side, on one thread each: a second one costs a lab much processor time.
# End-to-end tests and the soak use all processors.
THREADS ?= $(if $(PACKAGES),$(PROCESSORS),1)
# With few processors, whole packages keep them busy, and more threads for each compiler only add overhead.
COMPILER_THREADS := $(shell echo $$((($(PROCESSORS) + 1) / 2)))
# Go's cache cannot see the programs that a test runs, but it notes that the test has read PATH to find them. With a new PATH
# for each run, such a test is never cached.
NEW_PATH := PATH="$$PATH:/nonexistent/$(shell date +%s).$$$$"
CHECK = $(PLAIN) $(NEW_PATH) GOMAXPROCS=$(THREADS) $(GO) $(TEST) $(MANY)
# The simulations run no programs (labkit.HidePrograms), and are built without the manual.
SIMULATE = $(PLAIN) GOMAXPROCS=$(THREADS) $(GO) $(TEST) $(MANY) -tags nomanual

# Where goroutines share state. The race detector needs a C compiler, and a program with it sleeps a second before it ends, unless told not to.
CONCURRENT := ./engine/... ./internal/remote/... ./internal/pve/lease ./lua/... \
  ./internal/app/journal ./internal/app/controller/records ./internal/app/server/... ./internal/app/scheduler ./internal/app/controller
# These have one goroutine, and take the detector minutes.
SEQUENTIAL := TestScenarioRunaways|TestScenarioGeneratedPrograms|TestScenarioSyntaxThatNests|TestScenarioWhatIsCharged|TestWrongArguments
SEQUENTIAL := $(SEQUENTIAL)|TestScenarioLargeKeys|TestScenarioATextThatIsFormatted
# Ciphers and hashes share nothing, and are many times slower with the detector.
ARITHMETIC := crypto/internal/fips140/edwards25519/field crypto/internal/fips140/mlkem golang.org/x/crypto/blowfish
UNWATCHED := $(foreach packages,$(ARITHMETIC),'-gcflags=$(packages)=-race=false -dwarf=false')
# Most of the scheduler and the controller runs only in stories.
CONCURRENT_STORIES := TestOneFiringIsOneRun|TestLaterWavesInstallWhat|TestATakeoverDoesNotRepeat|TestAScheduledRunCanBe|TestAnUpgradeByHandGoesOn
# Tests with the detector get one processor each (-cpu 1). Go runs all timers of a synctest bubble in one context of the detector,
# and has crashed when two threads used it at once.
RACE := CGO_ENABLED=1 GOGC=800 GOMEMLIMIT=1GiB GORACE=atexit_sleep_ms=0

# The linter looks at packages that have changed since the first release, and tells of the lines that have.
RELEASED = $(shell awk '/new-from-rev:/ { print $$2 }' .golangci.yml)
CHANGED = $(addprefix ./,$(sort $(dir $(shell git diff --name-only --diff-filter=d $(RELEASED) -- '*.go' ':!bench'))))
LINTER_VERSION := 2.16.0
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
EXPECTED := SC2034,SC2154,SC1007,SC1010,SC1090,SC2010,SC2044,SC2045,SC2046,SC2125,SC2254

# The stand-in for Ceph's library gives the type checker the signatures of its calls.
PYTHON := internal/pve/ceph/ask.py internal/pve/ceph/testdata/rados.py
