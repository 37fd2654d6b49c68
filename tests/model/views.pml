/* The protocol of rounds and views (docs/internals/protocol.md) for the model checker Spin.
 *
 * There are N nodes, a configured graph (PATH, RING, STAR, or all pairs), and repair edges between
 * the other pairs. Steps are atomic: a node reads a frame, merges the state of a neighbor, mixes,
 * accepts a connection, or marks an edge as down. Faults are steps, too, and their number is
 * limited: CRASH, START (a dead process starts without memory), CUT (a connection closes), SUSPECT
 * (a live neighbor counts as silent). Time is nondeterministic.
 *
 * Checked    In every state: equal view ids have equal start values; a node mixes only frames of
 *            its own view; a session has no gap; any two views that ever ran share a member. When
 *            nothing more can happen: see settled.pml.
 * Mutations  Each -DM_... breaks one rule (scenarios.py). Spin must find an error.
 */
#ifndef N
#define N 3
#endif
#ifndef ROUNDS       /* of a view; with STOP an agreement round: at least the diameter */
#define ROUNDS 1
#endif
#ifndef CRASH
#define CRASH 0
#endif
#ifndef START
#define START 0
#endif
#ifndef CUT
#define CUT 0
#endif
#ifndef SUSPECT
#define SUSPECT 0
#endif
#ifdef ONLY          /* only this node dies or suspects */
#define VICTIM(i) (i == ONLY)
#else
#define VICTIM(i) true
#endif

#define AT(i, j) ((i) * N + (j))
#define BIT(i) (1 << (i))
#define ALL_NODES (BIT(N) - 1)

#define LAST (N - 1)
#if N > 3
#define ALL(what, i) (what(i, 0) && what(i, 1) && what(i, 2) && what(i, 3))
#define ANY(what, i) (what(i, 0) || what(i, 1) || what(i, 2) || what(i, 3))
#else
#define ALL(what, i) (what(i, 0) && what(i, 1) && what(i, 2))
#define ANY(what, i) (what(i, 0) || what(i, 1) || what(i, 2))
#endif

#if defined(PATH)
#define CONFIGURED(i, j) ((i) - (j) == 1 || (j) - (i) == 1)
#elif defined(RING)
#define CONFIGURED(i, j) (((i) + 1) % N == (j) || ((j) + 1) % N == (i))
#elif defined(STAR)
#define CONFIGURED(i, j) ((i) == 0 || (j) == 0)
#else
#define CONFIGURED(i, j) true
#endif

#include "links.pml"
#include "cluster_state.pml"

/* The state of a node. DEAD and LEFT have no process. */
#define DEAD      0
#define JOINING   1
#define PREPARING 2
#define HOLDING   3
#define RUNNING   4
#define DONE      5
#define LEFT      6

byte state[N];
byte instance[N];
bool has_x[N];          /* it has an x of this run */
byte step[N];           /* of its x */
byte round[N];          /* number of mixed rounds in its view */
byte got[N * N];        /* next expected frame of its prepared view from j */
int tag[N * N];         /* the view in these frames */
byte done_from[N];      /* set of nodes whose DONE arrived */
byte done_acked[N];     /* set of nodes that acknowledged its DONE */

/* The last view of each node and its start value. The model remembers them after a restart. */
int ran[N];
int began[N];

byte crashes = CRASH;
byte starts = START;
byte cuts = CUT;
byte suspicions = SUSPECT;

hidden byte p;
hidden byte q;
hidden byte members;
hidden int view;
hidden int value;
hidden byte complete;

#define ALIVE(i) (state[i] != DEAD && state[i] != LEFT)
#define MY_VIEW(i) prepared[AT(i, i)]

#include "agreement.pml"
#include "link_steps.pml"
#include "node_steps.pml"
#include "settled.pml"

hidden byte a;
hidden byte b;

#ifdef JOIN
#define PRESENT(i) (i != N - 1)
#else
#define PRESENT(i) true
#endif

#define EACH(i) i = 0; do :: i < N ->
#define NEXT(i) i++ :: else -> break od

inline merge_all() {
  EACH(a)
    EACH(b)
      if
      :: PRESENT(a) && PRESENT(b) && a != b -> merge(a, b)
      :: else
      fi;
    NEXT(b);
  NEXT(a)
}

/* Initial state: all present nodes run their first view, and frames of round 0 are on their way.
 * QUIET: all rounds of this view are mixed. COLD: all processes have just started.
 */
inline begin() {
  EACH(a)
    counters[a] = ALL_DOWN;
#ifdef COLD
    state[a] = JOINING;
#else
    EACH(b)
      if
      :: a != b && CONFIGURED(a, b) && PRESENT(a) && PRESENT(b) ->
        set_counter(a, b, 2);
        held[AT(a, b)] = UP;
        met[AT(a, b)] = 1
      :: else
      fi;
    NEXT(b);
#endif
  NEXT(a);
#ifndef COLD
  merge_all();
  EACH(a)
    if
    :: PRESENT(a) ->
      has_x[a] = true;
      find_view(a);
      prepare(a)
    :: else
    fi;
  NEXT(a);
  merge_all();
  EACH(a)
    if
    :: PRESENT(a) ->
      find_view(a);
      start_if_complete(a)
    :: else
    fi;
  NEXT(a);
#ifdef QUIET
  EACH(a)
    EACH(b)
      if
      :: PRESENT(a) && PRESENT(b) && a != b && CONFIGURED(a, b) ->
        flush(a, b);
        got[AT(b, a)] = ROUNDS;
        tag[AT(b, a)] = MY_VIEW(a)
      :: else
      fi;
    NEXT(b);
    if
    :: PRESENT(a) ->
      round[a] = ROUNDS;
      step[a] = ROUNDS
    :: else
    fi;
  NEXT(a);
#endif
#endif
}

init {
  atomic {
    d_step { begin() };
    run Judge();
    byte i = 0;
    byte j = 0;
    do
    :: i < N ->
      run Node(i);
      j = 0;
      do
      :: j < N ->
        if
        :: i != j -> run Link(i, j)
        :: else
        fi;
        j++
      :: else -> break
      od;
      i++
    :: else -> break
    od;
    i = 0;
    j = 0
  }
}
