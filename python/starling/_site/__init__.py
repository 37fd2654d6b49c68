"""starling.Site. Only site.py, calls.py and result.py load without numpy, pandas and patsy."""
