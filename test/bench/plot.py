# SPDX-License-Identifier: Apache-2.0
"""Draws time series as an SVG image for the documentation, in panels above one time axis."""
import dataclasses
import math

WIDTH, LEFT, RIGHT, TOP, HEIGHT, GAP = 900, 55, 20, 60, 110, 40  # pixels; HEIGHT is that of one panel
COLORS = ('#1f5fa8', '#d9822b')


@dataclasses.dataclass
class Panel:
    title: str
    series: dict  # {name: [(seconds, value)]}
    is_log: bool = False

    def ticks(self):
        """Returns evenly spaced marks of the value axis, from its lower to its upper end."""
        top = max(1, *(value for points in self.series.values() for _, value in points))
        power = math.floor(math.log10(top))
        if self.is_log:
            return [10 ** p for p in range(-1, power + 2)]
        step = next(s for s in (10 ** power * f for f in (0.5, 1, 2, 5)) if top <= 4 * s)
        return [step * i for i in range(math.ceil(top / step) + 1)]

    def scale(self, value, ticks):
        """Returns the position of a value on the axis, from 0 to 1."""
        if self.is_log:
            return math.log(max(value, ticks[0]) / ticks[0]) / math.log(ticks[-1] / ticks[0])
        return value / ticks[-1]


def draw_panel(panel, top, x_of):
    ticks = panel.ticks()

    def y_of(value):
        return round(top + HEIGHT * (1 - panel.scale(value, ticks)))
    legend = ''.join(f'<tspan dx="14" fill="{color}">{name}</tspan>' for name, color in zip(panel.series, COLORS))
    yield f'<text x="{LEFT}" y="{top - 8}">{panel.title}{legend if len(panel.series) > 1 else ""}</text>'
    for tick in ticks:
        yield f'<path d="M{LEFT} {y_of(tick)}H{WIDTH - RIGHT}" stroke="#ddd"/>'
        yield f'<text x="{LEFT - 6}" y="{y_of(tick) + 4}" text-anchor="end">{tick:g}</text>'
    for points, color in zip(panel.series.values(), COLORS):
        highest = {}  # of the values that share a pixel column
        for seconds, value in points:
            highest[x_of(seconds)] = max(value, highest.get(x_of(seconds), 0))
        yield f'<polyline fill="none" stroke="{color}" points="{" ".join(f"{x},{y_of(v)}" for x, v in highest.items())}"/>'


def svg(events, panels):
    """Returns the image. `events` are (seconds, label), and are drawn as vertical lines."""
    end = max(points[-1][0] for panel in panels for points in panel.series.values())
    bottom = TOP + len(panels) * (HEIGHT + GAP) - GAP

    def x_of(seconds):
        return round(LEFT + (WIDTH - LEFT - RIGHT) * min(seconds, end) / end)
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + GAP}" font-family="sans-serif" font-size="12">',
             '<rect width="100%" height="100%" fill="white"/>']
    for i, (seconds, label) in enumerate(events):
        parts += [f'<path d="M{x_of(seconds)} {TOP}V{bottom}" stroke="#999" stroke-dasharray="2 3"/>',
                  f'<text x="{x_of(seconds)}" y="{12 + i % 3 * 13}" text-anchor="middle" fill="#555">{label}</text>']
    for i, panel in enumerate(panels):
        parts += draw_panel(panel, TOP + i * (HEIGHT + GAP), x_of)
    for minute in range(0, round(end / 60) + 1, 5 if end > 900 else 1):
        parts.append(f'<text x="{x_of(60 * minute)}" y="{bottom + 20}" text-anchor="middle">{minute} min</text>')
    return '\n'.join([*parts, '</svg>', ''])
