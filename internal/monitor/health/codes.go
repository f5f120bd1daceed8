package health

import (
	"maps"
	"slices"
	"time"
)

// Code identifies a kind of trouble. Alerts and scripts depend on codes, so a released code keeps its name and meaning. Each has
// a section in [Runbook].
type Code string

// Runbook is the page that explains each code.
const Runbook = "docs/runbooks/troubles.md"

// The codes of troubles.
const (
	ClusterDown       Code = "cluster-down"
	NoRegistrar       Code = "no-registrar"
	StoreUnavailable  Code = "store-unavailable"
	StoreNotDurable   Code = "store-not-durable"
	StoreDamaged      Code = "store-damaged"
	StoreExpires      Code = "store-expires"
	SplitBrain        Code = "split-brain"
	NodeLost          Code = "node-lost"
	NodeUnreachable   Code = "node-unreachable"
	NodeNotReady      Code = "node-not-ready"
	LeasesAtRisk      Code = "leases-at-risk"
	RegistrarUnstable Code = "registrar-unstable"
	DiskFull          Code = "disk-full"
	OpenFiles         Code = "open-files"
	LimitReached      Code = "limit-reached"

	ConfigNotActive          Code = "config-not-active"
	IssuerKeys               Code = "issuer-keys"
	CertificateExpires       Code = "certificate-expires"
	CallerCertificateExpires Code = "caller-certificate-expires"
	CAExpires                Code = "ca-expires"
	AuditDamaged             Code = "audit-damaged"
	AuditGap                 Code = "audit-gap"
	AuditRetentionShort      Code = "audit-retention-short"

	BackupFailed  Code = "backup-failed"
	BackupMissing Code = "backup-missing"
	BackupOverdue Code = "backup-overdue"

	ShardsNotServed     Code = "shards-not-served"
	ScopeNotServed      Code = "scope-not-served"
	ElectionsWait       Code = "elections-wait"
	LeadersFailing      Code = "leaders-failing"
	WorkersFailing      Code = "workers-failing"
	AddressShared       Code = "address-shared"
	FailoverSlow        Code = "failover-slow"
	MembersUnresponsive Code = "members-unresponsive"
	HandoverSlow        Code = "handover-slow"
	DrainStuck          Code = "drain-stuck"
	LedByNode           Code = "led-by-node"
	AssignmentUnmet     Code = "assignment-unmet"

	JobOverdue  Code = "job-overdue"
	JobFailed   Code = "job-failed"
	JobHung     Code = "job-hung"
	JobBlocked  Code = "job-blocked"
	JobProblems Code = "job-problems"

	JobKeysForgotten Code = "job-keys-forgotten"
)

// Severity says how much harm a trouble does.
type Severity string

// The severities, from the lowest to the highest.
const (
	Info     Severity = "info"     // it may end by itself, and raises no alert
	Warning  Severity = "warning"  // it needs an operator, but not at once
	Critical Severity = "critical" // work has stopped, or is about to
)

func (s Severity) rank() int { return slices.Index([]Severity{Info, Warning, Critical}, s) }

func (s Severity) exceeds(other Severity) bool { return s.rank() > other.rank() }

// recently is how long an event counts as a trouble.
const recently = 10 * time.Minute

// codes has the usual severity of each code, and how long its trouble outlasts its cause.
var codes = map[Code]struct {
	severity Severity
	lingers  time.Duration
}{
	ClusterDown:       {Critical, 0},
	NoRegistrar:       {Critical, 0},
	StoreUnavailable:  {Critical, 0},
	StoreNotDurable:   {Warning, 0},
	StoreDamaged:      {Critical, time.Hour}, // a warning once it is repaired
	StoreExpires:      {Warning, 0},
	SplitBrain:        {Critical, recently},
	NodeLost:          {Warning, 0},
	NodeUnreachable:   {Warning, 0},
	NodeNotReady:      {Warning, 0},
	LeasesAtRisk:      {Warning, time.Minute},
	RegistrarUnstable: {Warning, recently},
	DiskFull:          {Warning, recently},
	OpenFiles:         {Warning, 0},
	LimitReached:      {Warning, time.Minute},

	ConfigNotActive:          {Warning, 0},
	IssuerKeys:               {Warning, 0},
	CertificateExpires:       {Warning, 0}, // critical for a majority of the nodes
	CallerCertificateExpires: {Warning, 0},
	CAExpires:                {Warning, 0}, // critical once it is imminent
	AuditDamaged:             {Warning, time.Hour},
	AuditGap:                 {Warning, 24 * time.Hour},
	AuditRetentionShort:      {Warning, 0},

	BackupFailed:  {Warning, 0},
	BackupMissing: {Warning, 24 * time.Hour},
	BackupOverdue: {Warning, 0},

	ShardsNotServed:     {Warning, 0}, // a node rates an outage by its age
	ScopeNotServed:      {Warning, 0},
	ElectionsWait:       {Info, 0},
	LeadersFailing:      {Warning, recently},
	WorkersFailing:      {Info, 0}, // the harm has other codes
	AddressShared:       {Info, 0}, // the address can be that of a proxy
	FailoverSlow:        {Warning, recently},
	MembersUnresponsive: {Warning, 0},
	HandoverSlow:        {Warning, 0}, // critical for a service after longStop
	DrainStuck:          {Warning, 0},
	LedByNode:           {Warning, 0},
	AssignmentUnmet:     {Warning, 0},

	JobOverdue:  {Warning, 0},
	JobFailed:   {Warning, 0},
	JobHung:     {Warning, 0},
	JobBlocked:  {Warning, 0},
	JobProblems: {Warning, 0},

	JobKeysForgotten: {Warning, 24 * time.Hour},
}

// advisory lists the codes whose troubles do not fail "omnirelay status". They tell of a past event, such as an ordinary crash, or
// of a risk that has no date. Every other trouble fails it, and so does every critical one.
var advisory = []Code{
	RegistrarUnstable, FailoverSlow, LeadersFailing, JobKeysForgotten, AuditDamaged, AuditGap,
	AuditRetentionShort, OpenFiles, StoreNotDurable, AddressShared,
}

// Codes returns all codes, sorted.
func Codes() []Code { return slices.Sorted(maps.Keys(codes)) }

// Lingers returns how long a trouble with this code can outlast its cause.
func (c Code) Lingers() time.Duration { return codes[c].lingers }

func (c Code) isOutage() bool { return c == ShardsNotServed || c == ScopeNotServed }
