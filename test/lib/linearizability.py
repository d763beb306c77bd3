"""A linearizability checker for per-key histories: Wing and Gong's search with Lowe's memoization of visited states.

Each key is a register with the state (value, version), or ('-', 0) if absent. Every write increments the version, so
a duplicated write is detected even if its value is the same. An operation without a response may take effect at any
time after its call, or never.
"""
STEPS_MAX = 2_000_000
NEVER = float('inf')


class TooHard(Exception):
    """The search exceeded its step limit."""


def effect(op, state):
    """Applies the operation. Returns (whether its response is possible in `state`, the next state)."""
    value, version = state
    if op.kind == 'put':
        return True, (op.value, version + 1)
    if op.kind == 'cas':
        if op.outcome == 'unknown':
            return True, (op.value, version + 1) if value == op.expected else state
        if op.outcome == 'ok':
            return value == op.expected, (op.value, version + 1)
        return value != op.expected and (op.seen, op.seen_version) == state, state
    return (op.seen, op.seen_version) == state, state


class Search:
    """The search for one key. Operations are indexed in call order, and `done` is a bit set of those already
    linearized.
    """

    def __init__(self, ops, steps_max):
        self.ops = sorted(ops, key=lambda o: o.call)
        self.ends = [NEVER if o.outcome == 'unknown' else o.ret for o in self.ops]
        self.needed = sum(1 << i for i, o in enumerate(self.ops) if o.outcome != 'unknown')
        self.steps_left = steps_max
        self.longest = 0  # most completed operations linearized so far; locates a violation

    def candidates(self, done, first):
        """Returns the operations that may come next: those called before any pending one returned. Completed ones
        come first.
        """
        bound, answered, open_ended = NEVER, [], []
        for i in range(first, len(self.ops)):
            if self.ops[i].call > bound:
                break
            if not done >> i & 1:
                (open_ended if self.ends[i] == NEVER else answered).append(i)
                bound = min(bound, self.ends[i])
        answered.sort(key=lambda i: self.ends[i])
        return answered + open_ended

    def advance(self, done, first):
        while first < len(self.ops) and done >> first & 1:
            first += 1
        return first

    def run(self):
        """Returns whether a linearization exists."""
        seen = set()
        stack = [(0, ('-', 0), 0)]
        while stack:
            done, state, first = stack.pop()
            if done & self.needed == self.needed:
                return True
            if (done, state) in seen:
                continue
            seen.add((done, state))
            self.steps_left -= 1
            if self.steps_left < 0:
                raise TooHard(f'{len(self.ops)} operations on {self.ops[0].key}')
            self.longest = max(self.longest, bin(done & self.needed).count('1'))
            first = self.advance(done, first)
            for i in reversed(self.candidates(done, first)):
                is_possible, after = effect(self.ops[i], state)
                if is_possible:
                    stack.append((done | 1 << i, after, first))
        return False


def by_key(ops):
    """Groups the operations by key, dropping reads without a response."""
    keys = {}
    for o in ops:
        if o.kind != 'get' or o.outcome != 'unknown':
            keys.setdefault(o.key, []).append(o)
    return keys


def check(ops, steps_max=STEPS_MAX):
    """Returns None if the history is linearizable, or else a description of the first violation. May raise TooHard."""
    for key, own in sorted(by_key(ops).items()):
        s = Search(own, steps_max)
        if not s.run():
            lines = '\n'.join(str(tuple(o)) for o in s.ops)
            return f'{key}: not linearizable (at most {s.longest} of {bin(s.needed).count("1")} operations fit)\n{lines}'
    return None
