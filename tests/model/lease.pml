/*
 * A model of the lease protocol: one member that leads a scope, the registrar that renews and expires its session, and
 * any number of takeovers. docs/internals/safety.md explains how to run it and what it leaves out.
 *
 *   -DSTORE         the log is in an external store; by default it is a Raft log of three nodes
 *   -DWITHOUT=RULE  leave out one of the rules below
 *   -DONLY=NAME     check only one of the invariants below
 *
 * The code acts at a deadline. The model may act at any time after it, or never, which covers pauses, lost messages
 * and slow disks. Keepalives, acknowledgements and votes take no time, because their delay only shortens a lease or
 * lengthens a wait. The exception is the write of a vote, during which the voter could answer heartbeats.
 *
 * A check or a takeover may happen at any moment, which covers the fast heartbeats of short leases. A deposed registrar
 * keeps running, nodes may restart, and the store's answers take any time. At most two decisions are uncommitted at once.
 * Clocks drift by one third, each timer at the rate that is most dangerous for it, and the TTL is four ticks.
 *
 * With Raft, a disk write takes any time, and renewals continue meanwhile. The rules HOLD_FOR_EXPIRY, HOLD_FOR_NOTE and
 * WRITING_* make that safe. Only one follower writes in this way, since a check or an election needs only one.
 *
 * To read a counterexample, copy this file to an empty directory, because spin writes its files there. The first command
 * finds a shortest trail, and the second replays it with every step and variable. Both need the same -D flags.
 *
 *   spin -DSTORE -DWITHOUT=WINDOW_FROM_CALL -DONLY=ExclusiveLease -run -bfs lease.pml
 *   spin -DSTORE -DWITHOUT=WINDOW_FROM_CALL -DONLY=ExclusiveLease -t -p -g lease.pml
 */

/* The rules, with the logs that they apply to. lease_test.go shows that two members can lead without any one of them. */
#define LEASE_FROM_SEND      1 /* both: a lease counts from when the keepalive was sent, not from its acknowledgement */
#define MEMBER_DRIFT         2 /* both: the member shortens the TTL by the drift */
#define REGISTRAR_DRIFT      3 /* both: the registrar lengthens the TTL by the drift */
#define CONFIRM              4 /* both: a check of the registrar's lead precedes each acknowledgement */
#define CHECK_AFTER_RECEIPT  5 /* both: that check began after the keepalive arrived */
#define FIRST_ENTRY          6 /* both: nothing is acknowledged before the term's first entry is applied */
#define HOLD_FOR_EXPIRY      7 /* both: nothing is acknowledged once an expiry is proposed */
#define HOLD_FOR_NOTE        8 /* both: nothing is acknowledged once a note of silence is proposed */
#define HOLD_FOR_OLD_NOTE    9 /* both: nothing is acknowledged while a former registrar's note is in force */
#define LATEST_CANCEL       10 /* both: a cancel ends that hold only if no note was proposed after it */
#define OWN_TERM            11 /* both: a decision counts only in the term in which it was made */
#define VOTER_SILENCE       12 /* raft: a successor counts from when its voter last confirmed a registrar */
#define OWN_SILENCE         13 /* raft: a successor counts from when it last confirmed a registrar itself */
#define STEP_DOWN           14 /* raft: a registrar counts as confirming itself until its term ends */
#define RESTART             15 /* raft: a node that starts assumes that it has just confirmed a registrar */
#define WRITE_AFTER_WINDOW  16 /* store: a check that begins after the confirm window changes the lead record */
#define WINDOW_FROM_CALL    17 /* store: the window counts from the call that wrote, not from the store's answer */
#define WAIT_FOR_WINDOW     18 /* store: a successor counts from the last change that it saw, plus the window */
#define WINDOW_DRIFT        19 /* store: it lengthens the window by the drift of both clocks */
#define UNSEEN_BEAT         20 /* store: it counts from the takeover if that reveals a heartbeat that it missed */
#define GUARDED_TAKEOVER    21 /* store: the store refuses a takeover by a node that missed an entry */
#define WRITING_CLOCK       22 /* raft: a registrar that waits for its disk reads the clock after each keepalive */
#define WRITING_SILENCE     23 /* raft: a follower's answer during a write counts as confirming the registrar */
#define WRITING_VOTE        24 /* raft: a follower answers no heartbeat while it writes a vote */

#ifndef WITHOUT
#define WITHOUT 0
#endif
#define rule(name) (WITHOUT != name)

/*
 * Time. The drift is 1/3, so that a few ticks show its effect: in one tick of true time an exact clock advances by 1.5
 * units, the slowest by 1 and the fastest by 2. Every timer runs at the extreme that is dangerous for it: leases and
 * confirm windows at SLOW, silences at FAST. A timer holds an age or a remainder, and stops where it no longer matters.
 */
#define SLOW      1
#define FAST      2
#define TTL       6
#define SHRUNK    (rule(MEMBER_DRIFT) -> 4 : TTL)    /* Epsilon.Shrink */
#define STRETCHED (rule(REGISTRAR_DRIFT) -> 8 : TTL) /* Epsilon.Stretch */
#define HALF_TTL  4 /* the longest silence that a successor assumes, rounded up to whole ticks */
#define WINDOW    2 /* Log.confirmWindow */

#ifdef STORE
#define ALLOWANCE (rule(WAIT_FOR_WINDOW) -> (rule(WINDOW_DRIFT) -> WINDOW * FAST / SLOW : WINDOW) : 0)
#else
#define ALLOWANCE 0
#endif
#define LONG (ALLOWANCE + HALF_TTL)

#define min(a, b)  ((a) < (b) -> (a) : (b))
#define max(a, b)  ((a) > (b) -> (a) : (b))
#define less(a, b) max((a) - (b), 0)

mtype = { NOTE, CANCEL, EXPIRE };      /* decisions */
mtype = { FRESH, CHECKED, CONFIRMED }; /* stages of a keepalive; 0: none waits */
mtype = { READ, BEAT, ANSWERED };      /* stages of a check; 0: none runs */
mtype = { MISSED_BEAT, MISSED_ENTRY }; /* a copy of the lead record; 0: it is up to date */

/* The member (core/lease/member_step.go) may act while lease > 0. */
byte lease;

/* The registry (core/registry/internal/apply/sessions.go), and the decisions that are proposed or being written, but not applied. */
bool expired;       /* the entry that expires the session also elects another member */
bool noted;
byte noted_silence; /* the note's age, plus the time since it was applied */
chan proposed = [2] of { mtype, byte };

/* The registrar of the log's newest term (core/lease/keeper.go). */
bool leads, open, held, expiring;
byte silence;    /* of the session, as the registrar counts it */
bool heard;      /* a keepalive arrived before the term's first entry was applied */
byte cancel;     /* the position in proposed of the cancel that ends the hold; 0: none */
mtype keepalive, check;
byte grants;     /* what is left of the lease that the keepalive asks for */

/* A deposed registrar that does not know it yet. It commits nothing, and no check that it begins succeeds. */
bool former_leads;
bool former_checked; /* it may use a check that succeeded before the takeover for a later keepalive */
byte former_grants;  /* for the keepalive that it may still acknowledge */

/* Temporary values, 0 between steps. */
byte assumed, age;
mtype kind;

#define may_ack ((open || !rule(FIRST_ENTRY)) && !held && !(expiring && rule(HOLD_FOR_EXPIRY)))

inline end_term() {
	leads = false; open = false; held = false; expiring = false; silence = 0; heard = false; cancel = 0;
	keepalive = 0; check = 0; grants = 0
}

inline end_former() { former_leads = false; former_checked = false; former_grants = 0 }

inline depose() {
	former_leads = leads && may_ack;
	former_checked = former_leads && check == ANSWERED && !rule(CHECK_AFTER_RECEIPT);
	former_grants = (former_leads && (keepalive == CONFIRMED || keepalive == CHECKED && check == ANSWERED) -> grants : 0)
}

/* Keeper.Begin. Decisions of the old term that were not committed are void. */
inline begin_term() {
	do
	:: rule(OWN_TERM) && len(proposed) > 0 -> proposed ? _, _
	:: else -> break
	od;
	end_term();
	leads = true; silence = assumed; assumed = 0
}

/* Keeper.Receive. lag is the age of the clock reading that it is given. */
#define may_receive (leads && !(expiring && rule(HOLD_FOR_EXPIRY)) && !(open && expired))
inline receive(lag) { keepalive = FRESH; grants = SHRUNK; silence = lag; heard = !open }

/* Keeper.BeginCheck */
inline begin_check(how) { check = how; keepalive = (keepalive == FRESH -> CHECKED : keepalive) }

/* Member.extend */
inline acknowledge(left) { lease = max(lease, (rule(LEASE_FROM_SEND) -> left : SHRUNK)) }

#ifdef STORE

/* The log in a store (core/log/external: takeover.go, and resolve and confirmed in reply.go). */
byte window;      /* what is left of the registrar's confirm window, plus one; 0: it is over */
byte call_window; /* the same, counted from the start of the running check */
bool wrote;       /* the running check has changed the lead record */
mtype copy;       /* the successor's copy of the lead record */
byte unchanged;   /* for how long the successor has seen that record stay the same */

#define may_only_read (window > 0 || !rule(WRITE_AFTER_WINDOW))

inline appended() { copy = MISSED_ENTRY; window = WINDOW + 1 }

inline answered() {
	window = (wrote -> (rule(WINDOW_FROM_CALL) -> max(window, call_window) : WINDOW + 1) : window);
	wrote = false; call_window = 0
}

inline tick_log() {
	window = less(window, SLOW); call_window = less(call_window, SLOW);
	unchanged = (copy == MISSED_ENTRY && rule(GUARDED_TAKEOVER) -> 0 : min(unchanged + FAST, LONG))
}

active proctype store() {
	do
	:: d_step { leads && check == 0 -> begin_check(BEAT); call_window = WINDOW + 1 }
	/* Only the current registrar's checks succeed. The answer may take any time. */
	:: d_step { check == READ -> check = ANSWERED }
	:: d_step { check == BEAT -> check = ANSWERED; wrote = true; copy = (copy == 0 -> MISSED_BEAT : copy) }
	/* The successor reads the log, and takes over. */
	:: d_step { copy != 0 -> copy = 0; unchanged = 0 }
	:: d_step {
		copy != MISSED_ENTRY || !rule(GUARDED_TAKEOVER) ->
		assumed = (copy == MISSED_BEAT && rule(UNSEEN_BEAT) -> 0 : less(unchanged, ALLOWANCE));
		depose(); begin_term(); appended();
		wrote = false; call_window = 0; unchanged = 0
	}
	od
}

#else

/* The Raft log (core/log/raft/confirm.go: confirmedAt, silent and voted). Node 0 runs the registrar, node 1 the deposed one. */
byte quiet[3]; /* for how long a node has not confirmed any registrar */
bool voting;   /* node 2 is writing a vote */
byte ballot;   /* the silence that this vote reports, plus the time since the write began */
byte voter_quiet, third_quiet; /* temporary */

#define may_only_read true
#define reports(n)    ((n == 0 && leads || n == 1 && former_leads) && !rule(STEP_DOWN) -> LONG : (n == 2 && voting -> ballot : quiet[n]))

inline appended() { skip }
inline answered() { skip }
inline end_vote() { voting = false; ballot = 0 }

inline tick_log() {
	quiet[0] = (leads -> 0 : min(quiet[0] + FAST, LONG));
	quiet[1] = (former_leads -> 0 : min(quiet[1] + FAST, LONG));
	quiet[2] = min(quiet[2] + FAST, LONG);
	ballot = (voting -> min(ballot + FAST, LONG) : 0)
}

/* The candidate becomes node 0 and its voter node 2. The third node, which knows nothing of it, becomes node 1. */
inline elect(candidate, voter, third) {
	assumed = min((rule(OWN_SILENCE) -> reports(candidate) : LONG), (rule(VOTER_SILENCE) -> reports(voter) : LONG));
	voter_quiet = reports(voter); third_quiet = quiet[third];
	if
	:: third == 0 -> depose()
	:: third == 2 -> end_former()
	:: else
	fi;
	quiet[0] = 0; quiet[1] = third_quiet; quiet[2] = voter_quiet; voter_quiet = 0; third_quiet = 0;
	end_vote(); begin_term()
}

active proctype raft() {
	do
	/* One follower completes the majority of a check. Its answer may take any time. */
	:: d_step { check == READ -> check = ANSWERED; quiet[1] = 0; end_former() }
	:: d_step { check == READ && !voting -> check = ANSWERED; quiet[2] = 0 }
	:: d_step { elect(0, 1, 2) } :: d_step { elect(1, 0, 2) }
	:: d_step { elect(0, 2, 1) } :: d_step { elect(2, 0, 1) }
	:: d_step { elect(1, 2, 0) } :: d_step { elect(2, 1, 0) }
	/* A node restarts. */
	:: d_step { end_term(); quiet[0] = (rule(RESTART) -> 0 : LONG) }
	:: d_step { end_former(); quiet[1] = (rule(RESTART) -> 0 : LONG) }
	:: d_step { end_vote(); quiet[2] = (rule(RESTART) -> 0 : LONG) }
	od
}

/*
 * What a node does while it waits for its disk (writing.go in core/replica and core/log/raft). A write of entries needs no
 * variable, because it may be pending at any moment. The registrar's checks and acknowledgements are those of renew.
 */
active proctype writing() {
	do
	/* Drive.Renew. The write may have begun as early as the previous keepalive. */
	:: d_step { open && may_receive -> receive((rule(WRITING_CLOCK) -> 0 : silence)) }
	/* Log.silent fills in a vote before it is written. elect delivers it. */
	:: d_step { !voting -> voting = true; ballot = quiet[2] }
	:: d_step { /* Log.ConfirmsWhileWriting and Log.StepWhileWriting */
		check == READ && !(voting && rule(WRITING_VOTE)) ->
		check = ANSWERED; quiet[2] = (rule(WRITING_SILENCE) -> 0 : quiet[2])
	}
	od
}

#endif

active proctype renew() {
	do
	:: d_step { may_receive -> receive(0) }
	:: d_step { leads && check == 0 && may_only_read -> begin_check(READ) }
	:: d_step { /* Keeper.Confirmed */
		check == ANSWERED ->
		keepalive = (keepalive == CHECKED || keepalive == FRESH && !rule(CHECK_AFTER_RECEIPT) -> CONFIRMED : keepalive);
		check = 0;
		answered()
	}
	:: d_step { /* Keeper.tryAck */
		(keepalive == CONFIRMED || keepalive != 0 && !rule(CONFIRM)) && may_ack ->
		acknowledge(grants);
		keepalive = 0; grants = 0
	}
	/* The deposed registrar acknowledges a keepalive from before the takeover or, without the rules, a new one. */
	:: d_step { former_grants > 0 -> acknowledge(former_grants); former_grants = 0 }
	:: d_step { former_checked || former_leads && !rule(CONFIRM) -> acknowledge(SHRUNK); former_checked = false }
	od
}

#define may_decide (open && !expiring && !expired && len(proposed) < 2)

active proctype decide() {
	do
	:: d_step { /* Keeper.Open */
		leads && !open && !expired ->
		open = true; held = noted && rule(HOLD_FOR_OLD_NOTE);
		silence = (heard -> silence : (noted -> noted_silence : min(silence, HALF_TTL)));
		heard = false
	}
	/* Keeper.decide. A suspicion can cause a note at any time. */
	:: d_step { may_decide && silence >= STRETCHED -> proposed ! EXPIRE, 0; expiring = true }
	:: d_step {
		may_decide && silence < STRETCHED && !(proposed ?? [NOTE, _]) ->
		proposed ! NOTE, silence; held = held || rule(HOLD_FOR_NOTE); cancel = 0
	}
	:: d_step { may_decide && held && cancel == 0 && keepalive != 0 -> proposed ! CANCEL, 0; cancel = len(proposed) }
	:: d_step { /* Registry.decide and Keeper.Applied */
		len(proposed) > 0 ->
		proposed ? kind, age;
		appended();
		if
		:: kind == EXPIRE -> expired = true; noted = false; noted_silence = 0
		:: kind == NOTE -> noted = true; noted_silence = age; held = leads
		:: kind == CANCEL -> noted = false; noted_silence = 0; held = held && cancel != 1 && rule(LATEST_CANCEL)
		fi;
		cancel = less(cancel, 1); kind = 0; age = 0
	}
	od
}

active proctype time() {
	do
	:: d_step {
		lease = less(lease, SLOW);
		grants = less(grants, SLOW);
		former_grants = less(former_grants, SLOW);
		silence = (leads -> min(silence + FAST, STRETCHED) : 0);
		noted_silence = (noted -> min(noted_silence + FAST, STRETCHED) : 0);
		tick_log()
	}
	od
}

/* The invariants. Each is also the simulator's property of the same name. */

/* The member's lease has ended by the time that another member is elected. */
#define ExclusiveLease (!(expired && lease > 0))

/*
 * No acknowledged keepalive arrived after the moment from which the current registrar counts the session's silence.
 * What is left of the lease tells the age of its keepalive.
 */
#define HonestSilence (lease == 0 || !open || silence / FAST <= (SHRUNK - lease) / SLOW)

#ifndef ONLY
#define ONLY (ExclusiveLease && HonestSilence)
#endif

active proctype invariants() {
	atomic { !ONLY -> assert(ONLY) }
}
