// SPDX-License-Identifier: Apache-2.0

// certs generates certificate test cases and records how Go's crypto/tls handles them.
//
//	certs make DIR [NOW]      writes DIR/certs.txt and DIR/verdicts.txt; NOW is in Unix seconds
//	certs dial ADDR HOST CA   connects and verifies the server's certificate
//	certs show ADDR CERT KEY  connects and presents a client certificate
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

func write(path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		panic(err)
	}
}

func makeAll(dir string, now time.Time) {
	var files, verdicts strings.Builder
	fmt.Fprintf(&files, "Made by test/interop/certs.  A line -- CASE/FILE -- and the file, or = another that is the same.\n")
	fmt.Fprintf(&verdicts, "# Go's verdicts on certs.txt at %d, made by test/interop/certs.\n", now.Unix())
	seen := map[string]string{}
	for _, c := range cases(now) {
		for i, text := range []string{c.cert, c.key, c.ca} {
			at := c.name + "/" + []string{"cert", "key", "ca"}[i]
			if seen[text] == "" {
				seen[text] = at
				fmt.Fprintf(&files, "-- %s --\n%s", at, text)
			} else {
				fmt.Fprintf(&files, "-- %s = %s --\n", at, seen[text])
			}
		}
		fmt.Fprintf(&verdicts, "\n%s\n", c.name)
		if c.host != defaultHost {
			fmt.Fprintf(&verdicts, "host    %s\n", c.host)
		}
		for _, v := range c.verdicts(now) {
			fmt.Fprintf(&verdicts, "%-7s %s\n", v[0], v[1])
		}
	}
	write(filepath.Join(dir, "certs.txt"), files.String())
	write(filepath.Join(dir, "verdicts.txt"), verdicts.String())
}

func main() {
	args := os.Args[1:]
	switch {
	case len(args) >= 2 && args[0] == "make":
		now := time.Now().Truncate(time.Second)
		if len(args) == 3 {
			now = time.Unix(must(strconv.ParseInt(args[2], 10, 64)), 0)
		}
		makeAll(args[1], now)
	case len(args) == 4 && args[0] == "dial":
		fmt.Println(dial(args[1], args[2], args[3]))
	case len(args) == 4 && args[0] == "show":
		fmt.Println(show(args[1], args[2], args[3]))
	default:
		fmt.Fprintln(os.Stderr, "usage: certs make DIR [NOW] | dial ADDR HOST CA | show ADDR CERT KEY")
		os.Exit(2)
	}
}
