/* The address book of OLD nodes gives way to a later one (docs/internals/protocol.md, "A later
 * book"). That has N ids, and removes the set GONE.
 *
 * views.pml shows that any two views of one cluster share a member. This model shows that the two
 * clusters never both run. News arrive at any time or never, and any set of nodes may be connected.
 * So a node may follow its book at any moment: admissions are not needed for safety. A node may
 * restart without memory, with its current book and the checkpoints of its last cluster, or none.
 * Removed nodes may be alive, and never learn of the later book.
 */
#ifndef GONE
#define GONE 0
#endif
#define BIT(i) (1 << (i))
#define FOUNDERS (BIT(OLD) - 1)
#define LATER ((BIT(N) - 1) & ~GONE)
#define HAS(set, i) (((set) >> (i)) & 1)
#define COUNT(s) (HAS(s, 0) + HAS(s, 1) + HAS(s, 2) + HAS(s, 3) + HAS(s, 4) + HAS(s, 5))
#define LOWEST(s) ((s) & -(s))
#define MAJORITY(set, all) (2 * COUNT((set) & (all)) > COUNT(all) || \
                            (2 * COUNT((set) & (all)) == COUNT(all) && ((set) & LOWEST(all)) != 0))

/* Sets of nodes. */
byte book = BIT(N) - BIT(OLD);    /* their file is the later book */
byte later = BIT(N) - BIT(OLD);   /* their process belongs to the later cluster */
byte has_x = FOUNDERS;
byte waits;                       /* have come with x, and have not heard of enough founders yet */
byte old_disk = FOUNDERS;         /* have checkpoints of the earlier cluster */
byte restarts = 2;

#ifdef M_NO_FOUNDERS
#define MAY_RUN has_x
#else
#define MAY_RUN (has_x & ~waits)
#endif
#ifdef M_EARLY_MODEL
#define DONORS has_x
#else
#define DONORS MAY_RUN
#endif
#ifdef M_ANY_DISK
#define MAY_RESUME true
#else
#define MAY_RESUME MAJORITY(later, FOUNDERS)
#endif
#ifdef M_OWN_MAJORITY
#define ENOUGH_FOUNDERS MAJORITY(later, LATER)
#else
#define ENOUGH_FOUNDERS MAJORITY(later, FOUNDERS)
#endif

/* Nodes of the earlier cluster without x can still resume or fetch one. */
inline check() {
  assert(!(MAJORITY(~later, FOUNDERS) && MAJORITY(MAY_RUN & later, LATER)))
}

active [N] proctype Node() {
end:
  do
  :: d_step { HAS(LATER & ~book, _pid) -> book = book | BIT(_pid) }
  :: d_step {
       HAS(book & ~later, _pid) ->
       later = later | BIT(_pid);
       waits = waits | (has_x & BIT(_pid));
       check()
     }
  :: d_step { HAS(waits, _pid) && ENOUGH_FOUNDERS -> waits = waits & ~BIT(_pid); check() }
  :: d_step {  /* a guest fetches x from a node of its own cluster */
       !HAS(has_x, _pid) && (DONORS & (HAS(later, _pid) -> later : ~later)) != 0 ->
       has_x = has_x | BIT(_pid);
       check()
     }
  :: d_step {  /* the later cluster resumes from a checkpoint of the earlier one */
       HAS(later & old_disk & ~has_x, _pid) && MAY_RESUME ->
       has_x = has_x | BIT(_pid);
       check()
     }
  :: d_step { HAS(old_disk & ~has_x, _pid) -> old_disk = old_disk & ~BIT(_pid) }
  :: d_step {
       restarts > 0 ->
       restarts--;
       has_x = has_x & ~BIT(_pid);
       waits = waits & ~BIT(_pid);
       later = later | (book & BIT(_pid));
       check()
     }
  od
}
