/* Pairwise gossip among PAIRS nodes on a complete graph
 * (docs/internals/protocol.md, "Pairwise gossip").
 *
 * A model has two chunks. A link keeps each frame until the end of the search, and its receiver
 * reads them in order. A cut makes the sender repeat frames, which their position reveals.
 * Each node asks up to ASKS times. It then joins the barrier before the last mean.
 *
 *   - When the barrier is complete, the sum of the models is that of the start.
 *   - Two nodes that have completed a transfer agree. They have not swapped their models.
 */
#define N PAIRS
#define CHUNKS 2
#define FRAMES 6                       /* per direction of a link */
#define L(from, to) ((from) * N + (to))
#define AT(link, position) ((link) * FRAMES + (position))
#define Y(i, c) y[(i) * CHUNKS + (c)]
#define START(i) (32 * (i))            /* every half is a whole number */
#define SUM(c) (Y(0, c) + Y(1, c) + (N > 2 -> Y(N - 1, c) : 0))

mtype = { REQUEST, REPLY, DECLINE };
mtype role[N * N * FRAMES];
byte chunk[N * N * FRAMES];
short value[N * N * FRAMES];
byte sent[N * N], taken[N * N];

short y[N * CHUNKS];
byte asks[N];
bool open[N];                          /* its request, to peer[], is not answered yet */
byte peer[N], shared[N];               /* shared: the chunks that it has sent */
bool serves[N * N];                    /* the second node has accepted a request of the first */
byte settled, cuts = CUT;
bool completed;

inline send(to, what, c, v) {
  assert(sent[L(_pid, to)] < FRAMES);
  role[AT(L(_pid, to), sent[L(_pid, to)])] = what;
  chunk[AT(L(_pid, to), sent[L(_pid, to)])] = c;
  value[AT(L(_pid, to), sent[L(_pid, to)])] = v;
  sent[L(_pid, to)]++
}

#ifdef M_SERVE_BOTH
#define CROSSES(j) false
#else
#define CROSSES(j) (open[_pid] && peer[_pid] == (j) && _pid < (j))
#endif
#ifdef M_ASK_WHILE_SERVING
#define MAY_ASK(j) true
#else
#define MAY_ASK(j) (!serves[L(j, _pid)])
#endif
#ifdef M_SETTLE_EARLY
#define MAY_SETTLE true
#else
#define MAY_SETTLE (!open[_pid])
#endif
#define WORKS (!((settled >> _pid) & 1))
#define ALL_SETTLED (settled == (1 << N) - 1)

inline ask(j) {
  j != _pid && WORKS && asks[_pid] < ASKS && !open[_pid] && MAY_ASK(j) ->
  asks[_pid]++;
  open[_pid] = true;
  peer[_pid] = j;
  shared[_pid] = 1;
  send(j, REQUEST, 0, Y(_pid, 0))
}

inline receive(j) {
  !ALL_SETTLED && taken[L(j, _pid)] < sent[L(j, _pid)] ->
  at = AT(L(j, _pid), taken[L(j, _pid)]);
  taken[L(j, _pid)]++;
  if
  :: role[at] == REQUEST ->
     if
     :: chunk[at] == 0 && CROSSES(j) -> send(j, DECLINE, 0, 0)
     :: chunk[at] == 0 && !CROSSES(j) -> serves[L(j, _pid)] = true
     :: else
     fi;
     if
     :: serves[L(j, _pid)] ->
        d = (value[at] - Y(_pid, chunk[at])) / 2;
        Y(_pid, chunk[at]) = Y(_pid, chunk[at]) + d;
        send(j, REPLY, chunk[at], d);
        serves[L(j, _pid)] = chunk[at] + 1 < CHUNKS
     :: else
     fi
  :: role[at] == REPLY ->
     Y(_pid, chunk[at]) = Y(_pid, chunk[at]) - value[at];
     open[_pid] = open[_pid] && chunk[at] + 1 < CHUNKS;
     completed = completed || !open[_pid]
  :: role[at] == DECLINE -> open[_pid] = false
  fi;
  at = 0;
  d = 0
}

/* The connection breaks. A new one continues at the position that the receiver expects. */
inline cut(j) {
  cuts > 0 && taken[L(j, _pid)] > 0 ->
  cuts--;
#ifdef M_REPLY_TWICE
  taken[L(j, _pid)]--
#endif
#ifdef M_REPLY_LOST
  if
  :: taken[L(j, _pid)] + 1 < sent[L(j, _pid)] -> taken[L(j, _pid)]++
  :: else
  fi
#endif
}

active [N] proctype Node() {
  byte at;
  short d;
  d_step { Y(_pid, 0) = START(_pid); Y(_pid, 1) = START(_pid); shared[_pid] = CHUNKS };
  shared[0] && shared[1] && shared[N - 1];
  do
  :: d_step { ask(0) }
  :: d_step { ask(1) }
  :: d_step { receive(0) }
  :: d_step { receive(1) }
  :: d_step { cut(0) }
  :: d_step { cut(1) }
#if N > 2
  :: d_step { ask(2) }
  :: d_step { receive(2) }
#endif
  :: d_step {
       open[_pid] && shared[_pid] < CHUNKS ->
       send(peer[_pid], REQUEST, shared[_pid], Y(_pid, shared[_pid]));
       shared[_pid]++
     }
  :: d_step { WORKS && MAY_SETTLE -> settled = settled | (1 << _pid) }
  :: ALL_SETTLED -> break
  od;
  assert(SUM(0) == START(N * (N - 1) / 2) && SUM(1) == SUM(0));
  assert(N > 2 || !completed || (Y(0, 0) == Y(1, 0) && Y(0, 1) == Y(1, 1)))
}
