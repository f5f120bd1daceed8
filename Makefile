# make help lists the targets. Steps of more than a line are scripts in ci/.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.NOTPARALLEL:

# What the targets below take from the command line, as in make sim SIM_BUDGET=1h.
NODES ?= 3
SIM_BUDGET ?= 10m
FUZZ_TIME ?= 30s
CHAOS_RUNS ?= 10
BENCH ?=
SEED ?= 0..19

# Packages with tests that need what ci/setup installs. Those of tests/ start clusters.
SETUP = $(addprefix ./,$(sort $(dir $(shell grep -rl '^//go:build setup' --include='*_test.go' adapters cmd))))

.PHONY: help
help: ## Show this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: build
build: ## Build leaderd, omnirelay and simrun into bin/
	go build -o bin/ ./cmd/leaderd ./cmd/omnirelay
	go run ./sim/plants/weave bin/planted $(PLANT)
	go build -overlay bin/planted/overlay.json -o bin/ ./cmd/simrun

.PHONY: run
run: build ## Run a cluster of three nodes on this machine, from nothing; Ctrl-C stops it
	exec bin/leaderd dev --nodes $(NODES)

.PHONY: demo
demo: ## Show a sharded service whose owners are ended, killed and paused; needs curl
	go build -o bin/ ./cmd/leaderd ./examples/orders
	examples/orders/demo bin/leaderd bin/orders

.PHONY: generate
generate: ## Generate Go code from the .proto files
	ci/generate

.PHONY: proto-baseline
proto-baseline: ## Take today's schemas as the baseline no later change may break; after a release
	ci/breaking --move

.PHONY: test
test: ## All that needs Go and nothing else, real clusters included: five minutes on two cores
	go test -short -count=1 -parallel 6 -timeout 15m ./...

.PHONY: test-short
test-short: ## The core and the simulator, while you work: a minute
	go test -short ./core/... ./sim

.PHONY: test-race
test-race: ## The race detector on core and adapters; needs a C compiler
	go test -race -short -timeout 10m ./core/... ./adapters/...

.PHONY: test-stores
test-stores: ## Tests on servers of their own, on networks that are cut and in a browser, as root, after ci/setup
	ci/tools etcd
	ci/tools axe
	go test -tags setup -race -short -p 4 -timeout 10m $(SETUP)
	go test -tags setup -count=1 -p 1 -parallel 1 -timeout 15m ./tests/...
	go -C tests/kubernetes test -vet=off -tags setup -count=1 -timeout 5m ./...

.PHONY: lint
lint: ## Format, linters, schemas, generated files, known vulnerabilities
	ci/lint

.PHONY: sim
sim: build ## Planted bugs are caught, seeds repeat, known ones are clean; then new seeds for SIM_BUDGET (10m)
	go test -timeout 30m ./core/... ./sim/...
	bin/simrun selftest
	bin/simrun determinism --seeds 1..15
	bin/simrun determinism --log cas --seeds 1..15
	bin/simrun swarm --budget $(SIM_BUDGET)
	bin/simrun swarm --log cas --budget $(SIM_BUDGET)

.PHONY: try
try: build ## Plant the bug in the file PLANT, as CONTRIBUTING.md shows, and see whether the simulator catches it
	bin/simrun selftest $(basename $(notdir $(PLANT)))

.PHONY: virtual
virtual: ## Run SEED (0..19) of the cluster in virtual time so that it can be repeated exactly
	ci/virtual $(SEED)

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZ_TIME (30s), two at once, going on from earlier runs
	ci/fuzz $(FUZZ_TIME)

.PHONY: chaos
chaos: ## The tests of test-stores in their long versions, and power failures, CHAOS_RUNS (10) times over
	LEADERSHIP_CHAOS=1 go test -tags setup,chaos -count=$(CHAOS_RUNS) -p 1 -parallel 1 -timeout 0 $(SETUP) ./tests/...

.PHONY: bench bench-quick
bench: ## Measure leaderd beside etcd, as root for all rows; half an hour. bench/README.md tells more
	go build -o bin/ ./cmd/leaderd
	ci/tools etcd
	go -C bench run . $(QUICK) $(BENCH)
bench-quick: QUICK = -quick
bench-quick: bench ## The same with fewer repetitions, in three minutes

.PHONY: release
release: ## Build the archives of VERSION for every platform, with licences, bill of materials and checksums, in dist/
	ci/release $(VERSION)

.PHONY: clean
clean: ## Remove what was built; .dev/ (the cluster of make run) stays
	rm -rf bin .tools
