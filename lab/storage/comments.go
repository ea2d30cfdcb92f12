package storage

import (
	"maps"
	"net/url"
	"slices"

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
		if comment := s.Values["comment"]; comment != "" {
			sections[i].Values = maps.Clone(s.Values)
			sections[i].Values["comment"] = pvetool.EncodeText(comment)
		}
	}
	return []byte(pvetool.FormatSections(sections, required))
}
