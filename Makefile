# make help lists the targets. Steps of more than a line are scripts in ci/.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.NOTPARALLEL:

# What the targets below take from the command line, as in make explore SIM_BUDGET=1h.
NODES ?= 3
SIM_BUDGET ?= 10m
SIM_SEEDS ?= 1..100
MUTANTS ?= 200
MUTANT_SAMPLE ?= 1
MUTANT_NAMED ?= 1
EXPLORE_SEED ?=
FUZZ_TIME ?= 30s
CHAOS_RUNS ?= 10
BENCH ?=
IMAGE ?=
FROM =
SKIP_SWARM =
RACED_SEEDS = 0..2

# Many tests wait for timers, so more packages run at once than there are CPUs.
cpus_plus = $(shell expr $$(getconf _NPROCESSORS_ONLN) + $(1))

# make lint does the vetting.
TEST_FLAGS = -count=1 -vet=off -toolexec "'$(CURDIR)/ci/toolexec'"

# Lists of packages name what they leave out, so that a new directory is tested without a change here.
PACKAGES = $(subst github.com/omnirelay/leadership,.,$(shell go list -e -find -f '{{if or .TestGoFiles .XTestGoFiles .Error}}{{.ImportPath}}{{end}}' ./...))
except = $(filter-out $(foreach directory,$(1),./$(directory) ./$(directory)/%),$(PACKAGES))

# The simulator's tests compute for minutes and compile the core again with injected bugs. make sim runs them.
SIMULATOR = sim cmd/simrun

# These run on one goroutine, or test the other packages from outside.
NO_RACE = ci cmd core examples fuzz leadershiptest sim tests wire

# The private packages start first, because their backup and audit tests compute longest under the race detector.
RACED = $(filter ./cmd/leaderd/% ./internal/% ./cmd/internal/% ./cmd/omnirelay/%,$(PACKAGES)) $(call except,$(NO_RACE) internal)

# These tests of tests/direct run crowds or long outages, which take minutes under the race detector.
TOO_LONG_TO_RACE = Cron|Crowd|Hundreds|BeyondTheLimit|WaitingJobs|KilledWaiters|Minutes|WrongDate|Starve|ColdStart|NewMachine

# The parts of ci/slow-tests.txt: whole packages, the packages of single tests, and a pattern for those tests.
slow = $(shell awk '/^[a-z]/ && NF == $(1) {print $(2)}' ci/slow-tests.txt | uniq $(3))
SLOW_PACKAGES = $(call slow,1,"./" $$1)
PARTLY_SLOW = $(call slow,2,"./" $$1)
SLOW_TESTS = '^($(call slow,2,$$2,| paste -sd '|' -))$$'

# core gives the first result quickly. The others wait longest, so they start early and the rest uses the CPUs meanwhile.
FIRST = ./core ./internal/network/gossip ./adapters/node ./tests/cluster ./tests/acceptance

# Tests make much garbage and keep little. The Make of macOS ignores .SHELLFLAGS, so the pipe needs its own pipefail.
run_tests = set -o pipefail; GOGC=400 go test $(TEST_FLAGS) -json -short -p $(call cpus_plus,2) -parallel 6 -timeout 45m $(1) | go run ./ci/testreport

# Packages with tests that need what ci/setup installs, apart from those of tests/.
SETUP = $(shell ci/test-stores --packages)

.PHONY: help
help: ## Show this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: build
build: ## Build leaderd, omnirelay and simrun into bin/
	go build -o bin/ ./cmd/leaderd ./cmd/omnirelay
	ci/build-simrun $(PLANT)

.PHONY: image example-image controller-image
image: ## Build the container image IMAGE with Docker, Podman or Buildah; ENGINE chooses one
	deploy/build-image leaderd '$(IMAGE)'
example-image: ## The same for the application in deploy/example
	deploy/build-image example '$(IMAGE)'
controller-image: ## The same for the example controller in deploy/controller
	deploy/build-image controller '$(IMAGE)'

.PHONY: run
run: ## Build leaderd and omnirelay, and run a three-node cluster on this machine; Ctrl-C stops it
	go build -o bin/ ./cmd/leaderd ./cmd/omnirelay
	exec bin/leaderd dev --nodes $(NODES)

.PHONY: demo
demo: ## Run a sharded service while its coordinator and workers are paused and killed; FROM=DIR uses a cluster from omnirelay init
	go build -o bin/ ./cmd/leaderd ./examples/coordinator/...
	bin/demo $(if $(FROM),-from '$(FROM)')

.PHONY: generate
generate: ## Regenerate the protobuf code and the reference pages
	ci/generate

.PHONY: test
test: ## Run the quick tests, including real clusters and a few seeds of the simulator; needs only Go
	@$(call run_tests,-skip $(SLOW_TESTS) $(FIRST) $(filter-out $(SLOW_PACKAGES),$(call except,$(SIMULATOR))))
	@for log in raft cas direct; do GOGC=400 go run ./cmd/simrun run --log $$log --seed 1 || exit; done

# The gate sets SKIP_SWARM=1, because it replays the same seeds.
.PHONY: test-slow
test-slow: ## Run the tests in ci/slow-tests.txt, which make test skips; needs only Go
	@$(call run_tests,-run $(SLOW_TESTS) ./tests/cluster $(PARTLY_SLOW))
	@$(call run_tests,$(if $(SKIP_SWARM),-skip '^TestSwarm$$') $(SLOW_PACKAGES))

.PHONY: test-large
test-large: ## Run the tests of the largest registries and the longest waits, which make test skips
	go test $(TEST_FLAGS) -run '^Test(AFullRegistryFitsASnapshot|ManyLeadersAreRestoredAndJumped|ALostLockIsAnOutageForAnHour)$$' ./core/registry/internal/apply ./cmd/leaderd/internal/backup ./cmd/omnirelay/meshrun

.PHONY: test-short
test-short: ## Test the core and the simulator (one minute)
	go test -vet=off -short ./core/... ./sim

# With more than one CPU, the detector crashes at random in virtual time: https://go.dev/issue/78156.
.PHONY: test-race
test-race: ## Test the libraries, tests/direct and a few swarm seeds under the race detector; needs a C compiler
	@go test $(TEST_FLAGS) -race -short -cpu 1 -p $(call cpus_plus,1) -timeout 45m $(RACED)
	go test $(TEST_FLAGS) -race -short -cpu 1 -timeout 45m -skip '$(TOO_LONG_TO_RACE)' ./tests/direct
	LEADERSHIP_TEST_SEED=$(RACED_SEEDS) go test $(TEST_FLAGS) -race -cpu 1 -timeout 45m -run '^TestSwarm$$' -skip 'TestSwarm/(routing|rush|fleet|loading|mesh|operators|bystanders|turns|batches|issuer)' ./tests/swarm

.PHONY: test-stores
test-stores: ## Run the tests that need real stores, network namespaces or a browser; as root, after ci/setup
	ci/test-stores

.PHONY: test-image
test-image: ## Build the container image with both of Docker's builders, and run a node in it; needs a Docker engine
	go test $(TEST_FLAGS) -tags image -run '^TestImage$$' ./tests/cluster

.PHONY: test-kubelets
test-kubelets: ## Install the chart and the example under real kubelets, and maintain them under traffic; as root, after ci/setup
	go test $(TEST_FLAGS) -tags kubelets -v -parallel 4 -timeout 35m ./tests/kubelets

.PHONY: test-controller
test-controller: ## Test the module for controller-runtime, in virtual time and against kube-apiserver; after ci/setup
	go -C adapters/controller test $(TEST_FLAGS) -race -cpu 1 -timeout 20m ./...
	ci/tools etcd
	go -C tests/kubernetes test $(TEST_FLAGS) -tags setup -v -timeout 30m -run '^TestController' .

.PHONY: compat
compat: ## Check that programs and stored data of earlier releases still work; after ci/setup
	ci/compat

.PHONY: lint
lint: ## Check formatting, linters, schemas, generated files and known vulnerabilities
	ci/lint

.PHONY: lint-all
lint-all: ## Run make lint, and check the live page, the Python and Node.js packages and the workflows; after ci/setup
	printf '%s\n' ci/lint ci/lint-page 'ci/clients-node lint' 'ci/clients-python lint' | xargs -P 2 -L 1 env
	actionlint -shellcheck= -pyflakes= .github/workflows/*

.PHONY: sim
sim: build ## Test the simulator: it catches its injected bugs, repeats exactly, and passes SIM_SEEDS (1..100)
	go test $(TEST_FLAGS) -short -timeout 90m $(SIMULATOR:%=./%/...)
	bin/simrun selftest
	bin/simrun determinism --seeds 1..5
	bin/simrun determinism --log cas --seeds 1..5
	bin/simrun determinism --log direct --seeds 1..5
	ci/sweep $(SIM_SEEDS) $(if $(filter command line,$(origin SIM_SEEDS)),report,check)
	go test $(TEST_FLAGS) -timeout 90m -run TestAScopeThatDoesNotFit ./tests/virtualcluster
	go test $(TEST_FLAGS) ./tests/placement

.PHONY: coverage-floors
coverage-floors: ## Rewrite the floors that make sim puts on the simulator's coverage of each file of core
	ci/sweep $(SIM_SEEDS) rewrite

.PHONY: mutants
mutants: ## Count how many of MUTANTS (200) mechanical changes to core the simulator catches; takes hours, and resumes
	go run ./ci/mutants -mutants $(MUTANTS) -sample $(MUTANT_SAMPLE) -seeds $(SIM_SEEDS) -named $(MUTANT_NAMED)

.PHONY: explore
explore: build ## Look for new bugs: long tests with a new seed, SIM_BUDGET (10m) of simulation per log, and fuzzing
	ci/explore $(SIM_BUDGET) $(FUZZ_TIME) $(EXPLORE_SEED)

.PHONY: try
try: build ## Inject the bug in the file PLANT and see whether the simulator catches it; see docs/internals/simulator.md
	bin/simrun selftest $(basename $(notdir $(PLANT)))

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZ_TIME (30s), continuing from earlier runs
	ci/fuzz $(FUZZ_TIME)

.PHONY: chaos
chaos: ## Run the long versions of the store and cluster tests, and power failures, CHAOS_RUNS (10) times
	LEADERSHIP_CHAOS=1 go test -tags setup,chaos -count=$(CHAOS_RUNS) -p 1 -parallel 1 -timeout 0 $(SETUP) ./tests/...

.PHONY: scorecard
scorecard: ## Score the placement of shards, beside a saved baseline; see tests/placement/README.md
	ci/scorecard

.PHONY: bench bench-quick
bench: ## Measure leaderd beside etcd (over half an hour; some rows need root); see bench/README.md
	go build -o bin/ ./cmd/leaderd ./cmd/omnirelay ./examples/coordinator
	ci/tools etcd
	-ci/clients-node build bin
	go -C bench run . $(QUICK) $(BENCH)
bench-quick: QUICK = -quick
bench-quick: bench ## The same with fewer repetitions

.PHONY: release
release: ## Build the archives and the Python and Node.js packages in dist/; VERSION defaults to the number in the source
	ci/release $(VERSION)

.PHONY: clean
clean: ## Remove what was built; .dev/ (the cluster of make run) stays
	rm -rf bin .tools
