package storage

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// parseJobs reads jobs.cfg or replication.cfg, whose comments are percent-encoded.
func parseJobs(raw []byte) []pvetool.Section {
	sections := pvetool.ParseSectionsWithArrays(string(raw), "exclude-path")
	for _, s := range sections {
		if plain, err := url.PathUnescape(s.Values["comment"]); err == nil && plain != "" {
			s.Values["comment"] = plain
		}
	}
	return sections
}

// formatJobs is the reverse of parseJobs.
func formatJobs(sections []pvetool.Section, required map[string][]string) []byte {
	sections = slices.Clone(sections)
	for i, s := range sections {
		var b strings.Builder
		for _, c := range []byte(s.Values["comment"]) {
			if c < ' ' || c > '~' || c == '%' || c == ':' {
				fmt.Fprintf(&b, "%%%02X", c)
			} else {
				b.WriteByte(c)
			}
		}
		if b.Len() > 0 {
			sections[i].Values = maps.Clone(s.Values)
			sections[i].Values["comment"] = b.String()
		}
	}
	return format(sections, required)
}
