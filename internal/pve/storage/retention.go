package storage

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// ShortensRetention reports whether a guest's backups on a storage may be deleted earlier once the site has changed.
// fallback is the retention in vzdump.conf. A job's own retention replaces that of its storage, which replaces the
// fallback. Each job prunes all backups of its guests, whoever made them (pve-manager 9.2, VZDump.pm).
func ShortensRetention(now, then *Site, id string, g pve.Guest, fallback string) bool {
	before := now.retentions(id, g, fallback)
	return slices.ContainsFunc(then.retentions(id, g, fallback), func(rule string) bool {
		return !slices.ContainsFunc(before, func(old string) bool { return !keepsLess(rule, old) })
	})
}

// retentions returns the retention of each job that backs a guest up to a storage. Without a job, only backups by hand prune.
func (s *Site) retentions(id string, g pve.Guest, fallback string) (jobs []string) {
	entry, _ := s.Storage(id)
	manual := cmp.Or(ownRetention(entry), fallback, "keep-all=1")
	for _, job := range s.Backups {
		prunes := job.Values["storage"] == id && job.Values["enabled"] != "0" && job.Values["remove"] != "0"
		if prunes && len(Covered(job, []pve.Guest{g}, s.Pools)) > 0 {
			jobs = append(jobs, cmp.Or(ownRetention(job), manual))
		}
	}
	if jobs == nil {
		return []string{manual}
	}
	return jobs
}

// ownRetention is the retention of a storage or a job. Proxmox VE 8 still reads maxfiles.
func ownRetention(s config.Section) string {
	if count := s.Values["maxfiles"]; count != "" {
		return cmp.Or(s.Values["prune-backups"], "keep-last="+count)
	}
	return s.Values["prune-backups"]
}

// keepsLess reports whether a retention may delete a backup that an old one keeps. No kind of rule replaces another:
// which backups keep-last and keep-daily keep depends on when they were made.
func keepsLess(rule, old string) bool {
	counts := config.ParseProperties(retention(rule), "")
	for kind, text := range config.ParseProperties(retention(old), "") {
		had, _ := strconv.Atoi(text)
		has, _ := strconv.Atoi(counts[kind])
		if has < had {
			return counts["keep-all"] == ""
		}
	}
	return false
}
