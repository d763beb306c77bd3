"""MkDocs hooks for the documentation site (mkdocs.yml). They keep site-only markup out of the pages."""
import re

# The title of a command block names the machine on which the reader, and test/lib/operations.py, runs it.
MACHINES = {'admin': 'Run on the admin machine', 'all': 'Run on every machine'}
SETUPS = {None: '', 'built-in PKI': ', only with the built-in PKI', 'own certificates': ', only with your own certificates'}
# Search weights by path. An administrator needs a procedure before a reference, and that before a specification.
SEARCH_BOOSTS = {'how-to/': 2, 'troubleshooting/': 1.5, 'internals/': 0.3, 'etcd/': 0.1, 'style.md': 0.1}
# What readers search for when they know their situation, but not the page's terms. The search does not stem words.
SEARCH_TAGS = {
    'how-to/add-member.md': ['add node'],
    'how-to/disaster-recovery.md': ['two nodes down', 'majority lost', 'all nodes lost'],
    'how-to/remove-member.md': ['remove node'],
    'how-to/replace-member.md': ['disk replaced', 'new disk', 'node down'],
    'how-to/return-to-etcd.md': ['back to etcd'],
    'how-to/undelete.md': ['deleted by mistake', 'undo'],
}


def on_page_markdown(markdown, page, **_):
    if page.file.src_uri in SEARCH_TAGS:
        page.meta['tags'] = SEARCH_TAGS[page.file.src_uri]
    for prefix, boost in SEARCH_BOOSTS.items():
        if page.file.src_uri.startswith(prefix):
            page.meta['search'] = {'boost': boost}
    return re.sub(r'(```sh title=")(admin|all|m\d)(?:, ([^"]+))?"',
                  lambda m: f'{m[1]}{MACHINES.get(m[2], "Run on machine " + m[2])}{SETUPS[m[3]]}"', markdown)
