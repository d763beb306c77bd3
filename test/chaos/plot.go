package main

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"slices"
	"time"
)

// Layout of the timeline, in pixels.
const (
	plotLeft    = 150
	plotWidth   = 1200
	panelHeight = 120
	rowHeight   = 16

	colorSuccess = "#2a78b5"
	colorFailure = "#d1452c"
	colorFault   = "#555"
)

// A plot is an SVG drawing of panels that share a time axis.
type plot struct {
	bytes.Buffer
	seconds int
	top     float64 // of the next panel
}

// secondStats summarizes the operations that returned during one second.
type secondStats struct {
	succeeded, failed float64
	slowest           time.Duration // among the successful ones
}

// plotTimeline draws throughput, latency and the faults over time.
func plotTimeline(h *history, result string) []byte {
	p := &plot{seconds: int(h.Duration.Seconds()) + 1, top: 60}
	stats := make([]secondStats, p.seconds)
	for _, op := range h.Operations {
		if s := &stats[int(op.Return.Seconds())]; op.Error == "" {
			s.succeeded, s.slowest = s.succeeded+1, max(s.slowest, op.Return-op.Call)
		} else {
			s.failed++
		}
	}
	p.text(plotLeft, 22, "start", result+": "+h.Title)
	p.throughputPanel(stats)
	p.latencyPanel(stats)
	p.faultPanel(h)
	p.timeAxis()
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%.0f" font-family="sans-serif" `+
		`font-size="12"><rect width="100%%" height="100%%" fill="white"/>%s</svg>`+"\n",
		plotLeft+plotWidth+30, p.top+30, p.String())
}

func (p *plot) x(seconds float64) float64 { return plotLeft + seconds*plotWidth/float64(p.seconds) }

func (p *plot) text(x, y float64, anchor, text string) {
	fmt.Fprintf(p, `<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`+"\n", x, y, anchor, html.EscapeString(text))
}

// bar draws a rectangle between two times, at least one pixel wide.
func (p *plot) bar(from, to, y, height float64, color, tooltip string) {
	fmt.Fprintf(p, `<rect x="%.1f" y="%.1f" width="%.1f" height="%.1f" fill="%s"><title>%s</title></rect>`+"\n",
		p.x(from), y, max(1, p.x(to)-p.x(from)), height, color, html.EscapeString(tooltip))
}

func (p *plot) gridLine(y float64, label string) {
	p.bar(0, float64(p.seconds), y, 1, "#e4e4e4", "")
	p.text(plotLeft-8, y+4, "end", label)
}

func (p *plot) throughputPanel(stats []secondStats) {
	peak := 50.0
	for _, s := range stats {
		peak = max(peak, 50*math.Ceil((s.succeeded+s.failed)/50))
	}
	p.text(plotLeft, p.top-10, "start", "Key-value operations per second: successful (blue) and failed (red)")
	bottom, scale := p.top+panelHeight, panelHeight/peak
	for _, value := range []float64{0, peak / 2, peak} {
		p.gridLine(bottom-value*scale, fmt.Sprint(value))
	}
	for i, s := range stats {
		p.bar(float64(i), float64(i+1), bottom-s.succeeded*scale, s.succeeded*scale, colorSuccess, "")
		p.bar(float64(i), float64(i+1), bottom-(s.succeeded+s.failed)*scale, s.failed*scale, colorFailure, "")
	}
	p.top = bottom + 40
}

func (p *plot) latencyPanel(stats []secondStats) {
	p.text(plotLeft, p.top-10, "start", "Highest latency of a successful operation in each second")
	bottom := p.top + panelHeight
	y := func(latency time.Duration) float64 { // logarithmic, from 1 ms to 10 s
		return bottom - panelHeight*min(4, max(0, math.Log10(latency.Seconds()*1000)))/4
	}
	for latency := time.Millisecond; latency <= 10*time.Second; latency *= 10 {
		p.gridLine(y(latency), latency.String())
	}
	for i, s := range stats {
		if s.succeeded > 0 {
			p.bar(float64(i), float64(i+1), y(s.slowest)-1, 3, colorSuccess, s.slowest.String())
		}
	}
	p.top = bottom + 40
}

func (p *plot) faultPanel(h *history) {
	p.text(plotLeft, p.top-10, "start", "Faults (point at a bar to see its members)")
	rows := append(faultNames(), "member exited")
	y := func(name string) float64 { return p.top + float64(slices.Index(rows, name)*rowHeight+rowHeight/2) }
	for _, name := range rows {
		p.gridLine(y(name), name)
	}
	for _, f := range h.Faults {
		p.bar(f.Start.Seconds(), f.End.Seconds(), y(f.Name)-5, 11, colorFault, f.Targets+" "+f.Detail)
	}
	for _, e := range h.Exits {
		p.bar(e.At.Seconds(), e.At.Seconds(), y("member exited")-5, 11, colorFailure, e.Member+" "+e.Status)
	}
	p.top += float64(len(rows) * rowHeight)
}

func (p *plot) timeAxis() {
	step := 5
	for p.seconds/step > 20 {
		step *= 2
	}
	for second := 0; second <= p.seconds; second += step {
		p.bar(float64(second), float64(second), p.top, 5, colorFault, "")
		p.text(p.x(float64(second)), p.top+18, "middle", fmt.Sprint(second, " s"))
	}
}
