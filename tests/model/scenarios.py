"""The scenarios and mutations of the model in views.pml, with -DOLD in growth.pml, and with -DPAIRS
in pairs.pml.

A scenario is a set of definitions. A mutation adds one wrong rule to a scenario that reveals it.
"""

SCENARIOS = {
    # name: definitions
    "cold start, path": "-DPATH -DCOLD",
    "no fault, agreed stop": "-DSTOP",
    "crash, triangle": "-DCRASH=1",
    "crash of any, path: repair edges": "-DPATH -DCRASH=1",
    "crash during the agreed stop": "-DPATH -DROUNDS=2 -DCRASH=1 -DSTOP",
    "crash during the agreed stop, triangle": "-DCRASH=1 -DSTOP",
    "two crashes": "-DCRASH=2",
    "a connection cut, all finish": "-DCUT=1 -DSTOP -DALL_FINISH",
    "a cable cut for good": "-DCABLE -DCUT=1",
    "a cable cut for good, path": "-DPATH -DCABLE -DCUT=1",
    "false suspicion, triangle": "-DSUSPECT=1 -DQUIET",
    "join, path": "-DPATH -DJOIN -DSTART=1 -DQUIET",
    "crash, ring of 4": "-DN=4 -DRING -DCRASH=1",
    "growth from 3 to 4": "-DOLD=3 -DN=4",
    "growth from 4 to 6": "-DOLD=4 -DN=6",
    "removal of one of 5": "-DOLD=5 -DN=5 -DGONE=1",
    "removal of two of 4, and one new node": "-DOLD=4 -DN=5 -DGONE=12",
    "pairwise gossip of 2, with a cut": "-DPAIRS=2 -DASKS=1 -DCUT=1",
    "pairwise gossip of 3": "-DPAIRS=3 -DASKS=1 -DCUT=0",
}

SLOW = {
    "quick restart of an end, path": "-DPATH -DCRASH=1 -DQUICK -DQUIET -DONLY=2",
    "cold start, triangle": "-DCOLD",
    "false suspicion, path": "-DPATH -DSUSPECT=1 -DQUIET",
    "false suspicion during rounds": "-DSUSPECT=1",
    "suspicion and crash": "-DSUSPECT=1 -DCRASH=1 -DQUIET",
    "two cuts, all finish": "-DCUT=2 -DSTOP -DALL_FINISH",
    "quick restart, triangle": "-DCRASH=1 -DQUICK -DQUIET",
    "quick restart, path": "-DPATH -DCRASH=1 -DQUICK -DQUIET",
    "restart, path": "-DPATH -DCRASH=1 -DSTART=1 -DQUIET",
    "join during rounds, path": "-DPATH -DJOIN -DSTART=1",
    "crash, path of 4": "-DN=4 -DPATH -DCRASH=1 -DQUIET",
    "crash, star of 4: repair edges": "-DN=4 -DSTAR -DCRASH=1",
    "two crashes, ring of 4": "-DN=4 -DRING -DCRASH=2 -DQUIET",
}

# name: (the wrong rule, definitions)
MUTATIONS = {
    "M_KEEP_EVEN": (
        "a new instance does not raise an even counter",
        "-DPATH -DCRASH=1 -DQUICK -DQUIET",
    ),
    "M_DETECT_ONLY": (
        "an edge without a session goes down only if its end noticed the death",
        "-DSUSPECT=1 -DCRASH=1 -DQUIET",
    ),
    "M_MAJORITY": ("a view starts with PREPARED from a majority of its members", "-DSUSPECT=1"),
    "M_NO_VIEW_CHECK": ("frames of any view are mixed", "-DSUSPECT=1"),
    "M_DROP_EARLY": ("frames of the prepared view are dropped", "-DCRASH=1"),
    "M_LOSE_RESENDS": ("a resumed session sends nothing again", "-DCUT=1"),
    "M_LEAVE_AT_ONCE": (
        "a node leaves before its DONE is acknowledged",
        "-DCUT=1 -DSTOP -DALL_FINISH",
    ),
    "M_DONE_IGNORED": ("DONE does not spread", "-DCRASH=1 -DSTOP"),
    "M_NO_REPAIR": ("no repair edges", "-DPATH -DCRASH=1"),
    "M_MINORITY": ("no minimum number of members", "-DPATH -DCRASH=1"),
    "M_NO_FOUNDERS": ("the later cluster runs before most founders are there", "-DOLD=3 -DN=5"),
    "M_EARLY_MODEL": ("a guest gets x before most founders are there", "-DOLD=2 -DN=5"),
    "M_ANY_DISK": ("a checkpoint is resumed without most of its cluster", "-DOLD=3 -DN=5"),
    "M_OWN_MAJORITY": ("a majority of those that stay is enough", "-DOLD=5 -DN=5 -DGONE=24"),
    "M_SERVE_BOTH": ("both crossing requests are served", "-DPAIRS=2 -DASKS=1 -DCUT=0"),
    "M_ASK_WHILE_SERVING": ("a node asks the peer that it serves", "-DPAIRS=2 -DASKS=1 -DCUT=0"),
    "M_REPLY_TWICE": ("a frame counts again after a cut", "-DPAIRS=2 -DASKS=1 -DCUT=1"),
    "M_REPLY_LOST": ("a cut loses a frame", "-DPAIRS=2 -DASKS=1 -DCUT=1"),
    "M_SETTLE_EARLY": ("the last mean begins before a reply", "-DPAIRS=2 -DASKS=1 -DCUT=0"),
}

SLOW_MUTATIONS = {
    "M_UNCONFIRMED": (
        "an edge counts as up because of a session of an earlier instance",
        "-DCRASH=1 -DQUICK -DQUIET -DONLY=2 -DSUSPECT=2",
    ),
}
