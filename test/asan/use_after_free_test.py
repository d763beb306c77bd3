# SPDX-License-Identifier: Apache-2.0
"""Checks that Cairn's own allocators do not hide a use after free from ASan."""
import pytest


@pytest.mark.parametrize('allocator', ['pool', 'arena'])
def test_use_after_free_is_reported(t, allocator):
    assert 'heap-use-after-free' in t.run([str(t.build / 'test' / 'use_after_free'), allocator], ok=False)[1]
