/*
 * A model of how a session in direct mode outlasts failovers of the store. Copy A leads a scope at first, and other copies
 * may replace it. The standby may lack that election. The session goes on in any case, as its other scopes need.
 * A standby may stop replicating at any moment, and be promoted at any later one, again and again.
 * docs/internals/safety.md explains how to run it.
 *
 *   -DWITHOUT=RULE  leave out one of the rules below
 *
 * Clocks do not drift here, and a copy reads and appends in one step. A keeps sending keepalives after its lease has
 * ended, like a member whose acknowledgements all came too late.
 */

/* The rules. direct_test.go shows that an invariant fails without any one of them. */
#define JUMP_MARKS         1 /* a jump marks the session, so that it is not renewed until it resumes */
#define OWN_COPY           2 /* only the session's own copy cancels that mark */
#define RESIGNS_AGAIN      3 /* it first repeats the resignations that it knows of and the log lacks */
#define WITHIN_LEASE       4 /* and only within a lease of the latest keepalive that it has acknowledged */
#define FAST_VACATED       5 /* a jump takes scopes with fast failover from their leaders */
#define SILENCE_FROM_JUMP  6 /* the silence of a suspended session counts from the jump */
#define JUMP_WAITS         7 /* elections wait for the other copies' leases after a jump */
#define VIEW_FIRST         8 /* after a lost election, a keepalive counts only if the member had seen a later view */

#ifndef WITHOUT
#define WITHOUT 0
#endif
#define rule(r) (WITHOUT != r)

#define TTL 2       /* of A, which may be a job */
#define OTHER_TTL 1
#define NOBODY 0
#define A 1
#define OTHER 2

typedef Log {
	bit live, marked, suspended; /* A's session */
	bit resigned;                /* the one change that A makes */
	bit renewed;                 /* there is a renewal that the other copies have not read */
	bit waits;
	byte leader
}
Log log, standby;
bit adopted = 1; /* the jump on this server has been made */
bit fast;

/* Ticks that remain. */
byte leaseA = TTL, leaseOther, sent, silence = TTL, sinceJump;
bit inFlight, written;     /* A's keepalive */
bit holds = 1, gaveUp;     /* A's member */
bit knowsResigned, mustSee;
bit recovered = 1, knowsLeader = 1; /* A has the registry of this server; A leads in the registry that A has */
bit lagged;                /* the standby lacks A's election, which is safe only if jumps wait for A's TTL */
bit superseded;            /* a higher fence than A's has been given */

inline copy(to, from) {
	to.live = from.live; to.marked = from.marked; to.suspended = from.suspended; to.resigned = from.resigned;
	to.renewed = from.renewed; to.waits = from.waits; to.leader = from.leader
}
inline down(t) { t = (t > 0 -> t - 1 : 0) }
inline vacate() { log.leader = (log.leader == A -> NOBODY : log.leader) }
inline elect() {
	assert(fast || !(holds && leaseA > 0) && leaseOther == 0); /* ExclusiveLease */
	log.leader = OTHER; leaseOther = OTHER_TTL; superseded = 1
}

init {
	atomic {
		log.live = 1; log.leader = A; copy(standby, log);
		if :: lagged = 1; standby.leader = NOBODY :: skip fi;
		if :: fast = 0 :: fast = 1 fi
	}
	do
	:: d_step { down(leaseA); down(leaseOther); down(sent); down(silence); down(sinceJump) }

	/* The store. */
	:: d_step { copy(standby, log) }
	:: d_step { copy(log, standby); adopted = 0; recovered = 0 }
	:: d_step { !adopted -> /* Registry.suspendAll */
		adopted = 1; sinceJump = (lagged -> TTL : OTHER_TTL); log.waits = rule(JUMP_WAITS);
		if :: rule(SILENCE_FROM_JUMP) -> silence = TTL :: else fi;
		if :: log.live && rule(JUMP_MARKS) -> log.marked = 1; log.suspended = 1 :: else fi;
		if :: fast && rule(FAST_VACATED) -> log.leader = NOBODY :: else fi
	}

	/* Copy A. */
	:: d_step { adopted && !recovered -> /* keeper.lostResignation and keeper.compareWith */
		if :: !knowsLeader && rule(RESIGNS_AGAIN) -> vacate() :: else fi;
		if :: knowsLeader && log.leader != A && rule(VIEW_FIRST) -> mustSee = 1; inFlight = 0; written = 0 :: else fi;
		recovered = 1; knowsLeader = (log.leader == A)
	}
	:: d_step { recovered -> mustSee = 0; holds = log.leader == A && !gaveUp } /* a view, which may come at any time or never */
	:: d_step { !inFlight && !mustSee -> inFlight = 1; written = 0; sent = TTL }
	:: d_step { recovered && inFlight && !written -> written = 1; log.renewed = 1 }
	:: d_step { recovered && inFlight && written && log.live && !log.marked -> /* keeper.acknowledge */
		inFlight = 0; written = 0; leaseA = sent; sent = 0;
		assert(!(superseded && (log.leader == A && !gaveUp || holds && !fast))) /* RisingFence */
	}
	:: d_step { recovered && log.live && log.marked && !log.suspended -> log.marked = 0; silence = TTL }
	:: d_step { adopted && log.live && log.suspended && (!rule(OWN_COPY) || recovered && (leaseA > 0 || !rule(WITHIN_LEASE))) -> /* keeper.resumes */
		log.marked = 0; log.suspended = 0
	}
	:: d_step { holds && !knowsResigned -> holds = 0; gaveUp = 1 }
	:: d_step { recovered && gaveUp && log.live -> log.resigned = 1; vacate() }
	:: d_step { recovered && gaveUp && log.resigned -> gaveUp = 0; knowsResigned = 1; knowsLeader = 0 } /* the member forgets an answered request */

	/* The other copies. */
	:: d_step { adopted && log.renewed -> log.renewed = 0; silence = TTL }
	:: d_step { adopted && log.live && !log.marked -> log.marked = 1 }
	:: d_step { adopted && log.live && log.marked && !log.renewed && silence == 0 -> log.live = 0; vacate() }
	:: d_step { adopted && log.waits && sinceJump == 0 -> log.waits = 0 }
	:: d_step { adopted && !log.waits && (log.leader == NOBODY || log.leader == A && fast && log.marked) -> elect() }
	od
}
