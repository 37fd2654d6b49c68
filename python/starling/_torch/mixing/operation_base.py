"""The base of the classes that carry out one kind of call of the program, such as a step."""

import dataclasses
from collections.abc import Sequence

from ..._library_rules import Capabilities
from ..loop.chief_and_stop import StatusTracker
from ..node_api import NodeApi
from .attached_model import AttachedModel
from .collectives import Collectives
from .progress import Progress
from .staging import Staging


@dataclasses.dataclass
class Operation:
    """Holds what all of them work with. Host makes each of these objects once, for its node."""

    _api: NodeApi
    _can: Capabilities
    _models: Sequence[AttachedModel]  # one for each attach(); only Host adds to it
    _staging: Staging
    _collectives: Collectives
    _progress: Progress
    _status: StatusTracker

    @property
    def _first(self) -> AttachedModel:
        """The model in the vector of the node. Further models have only extra tensors."""
        return self._models[0]
