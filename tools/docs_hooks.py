"""MkDocs hooks for the documentation site (mkdocs.yml). They keep site-only markup out of the pages."""
import re

# The title of a command block names the machine on which the reader, and test/lib/operations.py, runs it.
MACHINES = {'admin': 'Run on the admin machine', 'all': 'Run on every machine'}
SETUPS = {None: '', 'built-in PKI': ', only with the built-in PKI', 'own certificates': ', only with your own certificates'}
# Search weights by path. An administrator needs a procedure before a reference, and that before a specification.
SEARCH_BOOSTS = {'how-to/': 2, 'troubleshooting/': 1.5, 'internals/': 0.3, 'etcd/': 0.1, 'style.md': 0.1}


def on_page_markdown(markdown, page, **_):
    for prefix, boost in SEARCH_BOOSTS.items():
        if page.file.src_uri.startswith(prefix):
            page.meta['search'] = {'boost': boost}
    return re.sub(r'(```sh title=")(admin|all|m\d)(?:, ([^"]+))?"',
                  lambda m: f'{m[1]}{MACHINES.get(m[2], "Run on machine " + m[2])}{SETUPS[m[3]]}"', markdown)
