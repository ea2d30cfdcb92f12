# pxrun: what developers and CI run. `make help` lists the targets.

include tools/tuning.mk

.DEFAULT_GOAL := help
.PHONY: help build package release quick test scenarios stories simulations kubernetes race mutants soak lint fmt fuzz lab docs generate expected verify cover bench e2e e2e-vm accept demo demo-night picture clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9_-]+:.*## / { printf "  %-10s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# The compiler collects garbage only when it reaches its memory limit.
build: ## build the binary ./pxrun
	@echo 'Compiling pxrun. The first time, this takes about 3 minutes on two processors.'
	@$(PLAIN) GOGC=off GOMAXPROCS=$(COMPILER_THREADS) $(GO) build -p $(PROCESSORS) $(STAMP) -ldflags '$(LDFLAGS)' -o pxrun .

package: ## build a .deb, an archive and checksums in dist/; takes GOARCH, GOOS, VERSION, MAINTAINER
	$(PLAIN) $(GO) build $(STAMP) -ldflags '$(LDFLAGS)' -o '$(DIST)/pxrun' .
	$(PLAIN) GOOS= GOARCH= $(GO) run ./tools/pack -version '$(VERSION)' -out '$(DIST)' '$(DIST)/pxrun'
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
	$(CHECK) -run $(MAIN) ./cli || failed=1; \
	$(SIMULATE) -run $(MAIN) $(MAIN_SIMULATED) && [ -z "$$failed" ]
endif

scenarios: stories simulations ## run all other stories on the lab

stories:
	@$(CHECK) -skip $(MAIN) ./cli $(LAB_MODULES) || failed=1; \
	$(CHECK) -run '^TestScenario' $(filter-out $(STORIES) $(LAB_MODULES),$(call having,^func TestScenario,'*_test.go')) && [ -z "$$failed" ]

simulations:
	@$(SIMULATE) -skip $(MAIN) -parallel $(THREADS) $(SIMULATED)

kubernetes: ## test the Kubernetes gate with real servers; ARGS=-record-kubernetes renews the recorded answers
	@for program in etcd kube-apiserver kube-controller-manager kube-scheduler kubectl; do \
	  command -v $$program >/dev/null || { echo "$$program is not in PATH" >&2; exit 1; }; \
	done
	@$(SIMULATE) -count=1 -run KubernetesWithRealServers ./test/kinds $(ARGS)

race: ## run the quick tests of what has goroutines, with the race detector
	$(RACE) $(NEW_PATH) GOMAXPROCS=1 $(GO) $(TEST) -race $(UNWATCHED) -cpu 1 $(MANY) -skip '$(SEQUENTIAL)' $(CONCURRENT)
	$(RACE) GOMAXPROCS=1 $(GO) $(TEST) -race $(UNWATCHED) -cpu 1 $(MANY) -tags nomanual -run '$(CONCURRENT_STORIES)' ./test/night

mutants: ## remove each listed safeguard in turn, and want its test to fail; takes TOPICS
	$(PLAIN) $(GO) run ./tools/mutants $(TOPICS)

soak: ## run everything, as long as it takes or FOR=30m: all tests, most with the race detector, new mixes of faults, fuzzing
	$(RACE) $(NEW_PATH) PLAIN='$(PLAIN)' GO='$(GO)' tools/soak.sh $(FOR)

lint: ## check formatting and suspicious code, in what is new since the first release; needs shellcheck, flake8 and mypy
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); \
	  if [ -n "$$unformatted" ]; then echo "not formatted:"; echo "$$unformatted"; exit 1; fi
	shellcheck --severity=warning $(SCRIPTS)
	shellcheck --severity=warning --shell=dash --exclude=$(EXPECTED) $(FRAGMENTS)
	flake8 --max-line-length 140 $(PYTHON)
	mypy --strict --cache-dir /dev/null $(PYTHON)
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

verify: generate ## check that generated files, formatting and dependencies are current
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
