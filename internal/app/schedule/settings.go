package schedule

import (
	"maps"
	"slices"
	"time"
)

// Settings describe the parts of the site outside a schedule block that determine what its run does.
type Settings struct {
	// Fingerprints are keyed by a name for people, such as "var.size".
	Fingerprints map[string]string
	// Edited is when a file of the site was last modified.
	Edited time.Time
}

// ChangedSettings names the settings that differ from those of the entry's approval request. Earlier releases store
// no fingerprints, so their request is valid only if no file was edited after it.
func (s Schedule) ChangedSettings(e *Entry) []string {
	if e.Question == nil || s.Settings == nil {
		return nil
	}
	if e.AskedSettings == nil {
		asked := e.Definitions[e.Question.AskedBy].At
		if !asked.IsZero() && s.Settings.Edited.Truncate(time.Second).After(asked) {
			return []string{"the site's files"}
		}
		return nil
	}
	all := maps.Clone(e.AskedSettings)
	maps.Copy(all, s.Settings.Fingerprints)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool {
		return e.AskedSettings[name] == s.Settings.Fingerprints[name]
	})
}

// matchesRequest reports whether the entry's approval request is for what the schedule would run.
func (s Schedule) matchesRequest(e *Entry) bool {
	return e.Question.Covers(s) && len(s.ChangedSettings(e)) == 0
}

// fingerprints returns those of the settings, or nil if the settings were not computed.
func (s Schedule) fingerprints() map[string]string {
	if s.Settings == nil {
		return nil
	}
	return s.Settings.Fingerprints
}
