"""The site of the manual, and its generated pages."""
