"""Results as an SVG bar chart: a block for each load, with the rate beside the server's CPU time."""

import html
import statistics
from collections.abc import Iterator, Mapping

from turns.rounds import Series
from turns.tables import Results, median

COLUMNS = {"rate": "Messages a second (more is better)", "server_us": "Server CPU per message, µs (less is better)"}
MARGIN, NAMES_WIDTH, COLUMN_WIDTH, BAR_WIDTH, LINE = 16, 230, 320, 240, 20
OURS, THEIRS, INK = "#1c6fc4", "#aab2bb", "#1f2328"


def text(x: float, y: float, words: str, weight: str = "normal") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" font-weight="{weight}">{html.escape(words)}</text>'


def bars(row: Mapping[str, Series], figure: str, x: int, y: int) -> Iterator[str]:
    scale = BAR_WIDTH / max((value for series in row.values() for value in series.of(figure)), default=1)
    for name, series in row.items():
        y += LINE
        if widths := [value * scale for value in series.of(figure)]:
            colour = OURS if name.startswith("Fulmar") else THEIRS
            yield f'<rect x="{x}" y="{y - 12}" width="{statistics.median(widths):.1f}" height="15" fill="{colour}"/>'
            yield f'<path d="M{x + min(widths):.1f} {y - 4.5}H{x + max(widths):.1f}" stroke="{INK}"/>'
        yield text(x + max(widths, default=0) + 6, y, median(series.of(figure)))


def chart(results: Results) -> str:
    places = {figure: NAMES_WIDTH + number * COLUMN_WIDTH for number, figure in enumerate(COLUMNS)}
    y = MARGIN + LINE // 2
    parts = [text(x, y, COLUMNS[figure], "bold") for figure, x in places.items()]
    y += LINE
    for load, row in results.items():
        parts.append(text(MARGIN, y, load, "bold"))
        parts += [text(MARGIN, y + number * LINE, name) for number, name in enumerate(row, 1)]
        for figure, x in places.items():
            parts += bars(row, figure, x, y)
        y += (len(row) + 1) * LINE + MARGIN
    parts.append(text(MARGIN, y, "Bars are medians, and lines span all rounds. Each block has its own scale."))
    width, height = NAMES_WIDTH + len(COLUMNS) * COLUMN_WIDTH + MARGIN, y + MARGIN
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"',
            f'  role="img" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="{INK}">',
            "<title>Rate and server CPU time of Fulmar and its peers</title>",
            '<rect width="100%" height="100%" fill="white"/>',
            *parts,
            "</svg>\n",
        ]
    )
