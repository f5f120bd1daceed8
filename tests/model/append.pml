/*
 * A model of how a copy in direct mode appends without reading the log before or after. Other copies append at any moment,
 * answers get lost, and the server may return to an earlier state, with or without a new identity.
 * docs/internals/safety.md explains how to run it.
 *
 *   -DWITHOUT=RULE  leave out one of the rules below
 *
 * A log is a number whose binary digits after the first say who wrote each entry. It stands for the hash chain.
 */

/* The rules. direct_test.go shows that an invariant fails without any one of them. */
#define SAME_CONTENT    1 /* the store compares the content of the head, and not only its version */
#define SAME_SERVER     2 /* and its own identity */
#define ONLY_CONFIRMED  3 /* a copy applies its entry only if the store has said that it took effect */
#define NOT_DURING_READ 4 /* and only while no read is in progress */
#define DECISIONS_END   5 /* a decision about a lease is dropped with the next entry */

#ifndef WITHOUT
#define WITHOUT 0
#endif
#define rule(r) (WITHOUT != r)

#define MAX_VERSION 3
#define IDLE 0
#define SENT 1
#define SERVED 2

typedef Head { byte log = 1, version; bit server }
Head store, backup, known, expected, seen;
byte append, fetch;
bit accepted, lost;
byte decidedAt;  /* the log with which the renewals were read; 0: there is no decision */
byte carries;    /* the same for the entry that is being appended */
bit existed[16]; /* by log */

inline copy(to, from) { to.log = from.log; to.version = from.version; to.server = from.server }
inline grow(head, author) { head.log = 2 * head.log + author; head.version++ }

init {
	existed[1] = 1;
end:	do
	/* The store, and the other copies. */
	:: d_step { store.version < MAX_VERSION -> grow(store, 0); existed[store.log] = 1 }
	:: d_step { !lost -> copy(backup, store) }
	:: d_step { !lost -> copy(store, backup); lost = 1 }
	:: d_step { !lost -> copy(store, backup); lost = 1; store.server = 1 }

	/* A read. On a new server the copy would jump, which direct.pml models. */
	:: d_step { fetch == IDLE -> fetch = SENT }
	:: d_step { fetch == SENT && store.server == 0 -> fetch = SERVED; copy(seen, store) }
	:: d_step { fetch == SERVED ->
		assert(lost || seen.version >= known.version); /* NoFalseLoss */
		fetch = IDLE; copy(known, seen); decidedAt = known.log
	}

	/* An append. */
	:: d_step { append == IDLE && known.version < MAX_VERSION -> append = SENT; copy(expected, known); carries = decidedAt }
	:: d_step { append == SENT ->
		append = SERVED;
		accepted = store.version == expected.version && (store.log == expected.log || !rule(SAME_CONTENT)) &&
			(store.server == expected.server || !rule(SAME_SERVER));
		if
		:: accepted ->
			assert(store.log == expected.log);            /* UnbrokenChain */
			assert(store.server == 0);                    /* JumpFirst */
			assert(carries == 0 || carries == store.log); /* FreshDecision */
			grow(store, 1); existed[store.log] = 1
		:: else
		fi
	}
	:: d_step { append == SERVED -> append = IDLE } /* refused, or no answer */
	:: d_step { append == SERVED && (accepted || !rule(ONLY_CONFIRMED)) && (fetch == IDLE || !rule(NOT_DURING_READ)) && known.log == expected.log ->
		append = IDLE; grow(known, 1); /* Log.takeOwnEntry */
		if :: rule(DECISIONS_END) -> decidedAt = 0 :: else fi;
		assert(existed[known.log]) /* Agreement */
	}
	od
}
