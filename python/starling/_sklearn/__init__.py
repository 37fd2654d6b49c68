"""The parts of starling.sklearn."""
