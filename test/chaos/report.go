package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const violationsShown = 6 // per checker

// report checks the history, writes report.txt and timeline.svg into dir, and returns the exit status.
func report(h *history, dir string, withSelfTest bool) int {
	text := &strings.Builder{}
	fmt.Fprintf(text, "%s\n%s\nran for %.0f s\n", h.Title, strings.Join(h.Versions, "\n"), h.Duration.Seconds())
	printOperations(text, h)
	printFaults(text, h)

	fmt.Fprintln(text, "\ncheckers")
	log, passed := newEventLog(h), true
	var err error
	for _, checker := range checkers {
		v := checker.check(h, log)
		passed = passed && len(v.violations) == 0
		fmt.Fprintf(text, "  %-4s  %-16s %s\n", passOrFail(len(v.violations) == 0), checker.name, v.summary)
		for _, violation := range v.violations[:min(len(v.violations), violationsShown)] {
			fmt.Fprintf(text, "          %s\n", violation)
		}
		if len(v.violations) > violationsShown {
			fmt.Fprintf(text, "          and %d more\n", len(v.violations)-violationsShown)
		}
		if v.visualize != nil {
			err = v.visualize(filepath.Join(dir, "linearizability.html"))
		}
	}
	if withSelfTest && passed {
		fmt.Fprintln(text, "\nself-test")
		passed = selfTest(text, h, log)
	}
	fmt.Fprintf(text, "\nresult: %s\n", passOrFail(passed))
	fmt.Printf("\n%sreport: %s\n", text, dir)

	fmt.Fprintln(text, "\nfaults in order of their end")
	for _, f := range h.Faults {
		fmt.Fprintln(text, f)
	}
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, "report.txt"), []byte(text.String()), 0o644),
		os.WriteFile(filepath.Join(dir, "timeline.svg"), plotTimeline(h, passOrFail(passed)), 0o644))
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos: cannot write the report:", err)
	}
	if err != nil || !passed {
		return exitFail
	}
	return exitPass
}

func printOperations(out io.Writer, h *history) {
	succeeded, failed := map[string]int{}, map[string]int{}
	for _, op := range h.Operations {
		if op.Error == "" {
			succeeded[string(op.Kind)]++
		} else {
			failed["failed: "+shorten(op.Error)]++
		}
	}
	for _, session := range h.Watches {
		if session.Error != "" {
			failed["watches canceled: "+shorten(session.Error)]++
		}
	}
	fmt.Fprintf(out, "\noperations\n  succeeded: %s\n  compactions requested: %d\n", formatCounts(succeeded),
		len(h.Compactions))
	for _, message := range slices.Sorted(maps.Keys(failed)) {
		fmt.Fprintf(out, "  %6d %s\n", failed[message], message)
	}
}

// shorten removes addresses and ports from an error, so that equal errors are counted together.
func shorten(message string) string {
	message, _, _ = strings.Cut(message, subnet)
	return fmt.Sprintf("%.100s", message)
}

func printFaults(out io.Writer, h *history) {
	counts, episodeSizes, combinations := map[string]int{}, map[int]int{}, 0
	for _, f := range h.Faults {
		counts[f.Name]++
		if episodeSizes[f.Episode]++; episodeSizes[f.Episode] == 2 {
			combinations++
		}
	}
	fmt.Fprintf(out, "\nfaults: %d in %d episodes, of which %d combine several\n", len(h.Faults), len(episodeSizes),
		combinations)
	for _, name := range faultNames() {
		note := ""
		if reason, isOmitted := h.Omitted[name]; isOmitted {
			note = "  not injected: " + reason
		} else if counts[name] == 0 {
			note = "  not injected: the run ended before its turn"
		}
		fmt.Fprintf(out, "  %6d %s%s\n", counts[name], name, note)
	}
}

func (f faultRecord) String() string {
	return strings.TrimRight(fmt.Sprintf("%7.1fs to %6.1fs  episode %-3d %-18s %s %s",
		f.Start.Seconds(), f.End.Seconds(), f.Episode, f.Name, f.Targets, f.Detail), " ")
}

func passOrFail(passed bool) string {
	if passed {
		return "PASS"
	}
	return "FAIL"
}

func formatCounts(counts map[string]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%d %s", counts[name], name))
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}
