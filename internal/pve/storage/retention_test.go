package storage

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/stretchr/testify/require"
)

// retaining is a site with the storage nas, and jobs that back all guests up to it. Options are pairs of name and value.
func retaining(entry []string, jobs ...[]string) *Site {
	section := func(values map[string]string, options []string) config.Section {
		for i := 0; i < len(options); i += 2 {
			values[options[i]] = options[i+1]
		}
		return config.Section{ID: "nas", Values: values}
	}
	s := &Site{Storages: []config.Section{section(map[string]string{}, entry)}}
	for _, job := range jobs {
		s.Backups = append(s.Backups, section(map[string]string{"storage": "nas", "all": "1"}, job))
	}
	return s
}

func TestShortensRetention(t *testing.T) {
	t.Parallel()
	keep := func(rule string, more ...string) []string { return append(more, "prune-backups", rule) }
	long, short, all := keep("keep-last=30"), keep("keep-last=3"), keep("keep-all=1")
	for name, c := range map[string]struct {
		now, then *Site
		fallback  string
		shorter   bool
	}{
		"fewer":                     {now: retaining(long, nil), then: retaining(short, nil), shorter: true},
		"fewer, without a job":      {now: retaining(long), then: retaining(short), shorter: true},
		"more":                      {now: retaining(short, nil), then: retaining(long, nil)},
		"an added kind":             {now: retaining(short), then: retaining(keep("keep-last=3,keep-daily=1"))},
		"another kind":              {now: retaining(keep("keep-daily=7")), then: retaining(long), shorter: true},
		"from keep-all":             {now: retaining(all), then: retaining(long), shorter: true},
		"to keep-all":               {now: retaining(long), then: retaining(all)},
		"zero keeps all":            {now: retaining(long), then: retaining(keep("keep-last=0"))},
		"a first retention":         {now: retaining(nil), then: retaining(long), shorter: true},
		"longer than vzdump.conf":   {now: retaining(nil), then: retaining(long), fallback: "keep-last=3,"},
		"removed":                   {now: retaining(long), then: retaining(nil)},
		"removed, with vzdump.conf": {now: retaining(long), then: retaining(nil), fallback: "keep-last=3,", shorter: true},
		"maxfiles":                  {now: retaining(long), then: retaining([]string{"maxfiles", "2"}), shorter: true},
		"overridden by the job":     {now: retaining(long, long), then: retaining(short, long)},
		"the job's own":             {now: retaining(long, nil), then: retaining(long, short), shorter: true},
		"the job's own is removed":  {now: retaining(short, long), then: retaining(short, nil), shorter: true},
		"a new job":                 {now: retaining(all, long), then: retaining(all, long, short), shorter: true},
		"a new job like the old":    {now: retaining(all, short), then: retaining(all, short, short)},
		"a new job that inherits":   {now: retaining(short), then: retaining(short, nil)},
		"a job of other guests":     {now: retaining(all), then: retaining(all, keep("keep-last=3", "exclude", "100"))},
		"a moved job":               {now: retaining(all, keep("keep-last=3", "storage", "old")), then: retaining(all, short), shorter: true},
		"an enabled job":            {now: retaining(all, keep("keep-last=3", "enabled", "0")), then: retaining(all, short), shorter: true},
		"a disabled job":            {now: retaining(short, long), then: retaining(short, keep("keep-last=30", "enabled", "0")), shorter: true},
		"a removed job":             {now: retaining(short, long), then: retaining(short), shorter: true},
		"a removed job, keep-all":   {now: retaining(all, short), then: retaining(all)},
		"a job that never removes":  {now: retaining(all), then: retaining(all, keep("keep-last=3", "remove", "0"))},
	} {
		require.Equal(t, c.shorter, ShortensRetention(c.now, c.then, "nas", pve.Guest{ID: "100"}, c.fallback), name)
	}
}
