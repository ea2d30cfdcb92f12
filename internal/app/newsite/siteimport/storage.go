package siteimport

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/zclconf/go-cty/cty"
)

// attributes are the options of storages that the module calls by another name; those of the same name are listed in plain.
var attributes = map[string]string{
	"options": "mount_options", "data-pool": "data_pool", "fs-name": "fs_name", "prune-backups": "prune_backups",
}

var plain = []string{
	"path", "server", "export", "share", "subdir", "portal", "target", "vgname", "thinpool", "base", "pool", "namespace", "datastore", "username", "domain", "smbversion", "fingerprint",
}

// storages writes every storage of a type that pxrun knows.
func (w *writer) storages() {
	for _, s := range w.Storage.Storages {
		if _, known := storage.KindOf(s.Type); !known {
			w.note("storage %s is not imported, because pxrun does not support its type %s", s.ID, s.Type)
			continue
		}
		w.storage(s)
	}
}

func (w *writer) storage(s config.Section) {
	b := w.task("storage", s.ID)
	set(b, "id", s.ID)
	set(b, "type", s.Type)
	more := map[string]cty.Value{}
	for _, key := range sorted(s, "shared", "disable", "content", "nodes", "monhost") {
		value := s.Value(key)
		switch {
		case slices.Contains([]string{"password", "keyring", "encryption-key", "master-pubkey"}, key):
			w.note("%s of storage %s is not imported: keys and passwords stay unchanged on the cluster", key, s.ID)
		case w.withholds("storage", cmp.Or(attributes[key], key), cty.StringVal(value)):
		case attributes[key] != "":
			set(b, attributes[key], value)
		case slices.Contains(plain, key):
			set(b, key, value)
		default:
			more[key] = cty.StringVal(value)
		}
	}
	if content := storage.Content(s); len(content) > 0 {
		setList(b, "content", content)
	}
	if nodes := s.List("nodes"); len(nodes) > 0 {
		setList(b, "nodes", nodes)
	}
	if hosts := s.List("monhost"); len(hosts) > 0 {
		setList(b, "monhost", hosts)
		w.note("keyring of storage %s is not imported: keys and passwords stay unchanged on the cluster", s.ID)
	}
	for _, key := range []string{"shared", "disable"} {
		if _, there := s.Values[key]; there {
			setBool(b, key, s.Is(key))
		}
	}
	if len(more) > 0 {
		b.SetAttributeValue("options", cty.ObjectVal(more))
	}
	if user := s.Values["username"]; user != "" && (s.Type == "cifs" || s.Type == "pbs") {
		w.note("the password of storage %s cannot be read: the current password stays unchanged until you set a password in the task", s.ID)
	}
}

// replication writes the jobs.
func (w *writer) replication() {
	for _, j := range w.Storage.Jobs {
		if j.Removing != "" {
			w.note("replication job %s is not imported, because it is being removed", j.ID)
			continue
		}
		b := w.task("replication", "replicate_"+j.ID)
		setInt(b, "guest", j.Guest)
		set(b, "target", j.Target)
		if _, number, ok := strings.Cut(j.ID, "-"); ok {
			if n, err := strconv.Atoi(number); err == nil {
				setInt(b, "number", n)
			}
		}
		set(b, "schedule", j.Schedule)
		if rate, err := strconv.ParseFloat(j.Rate, 64); err == nil {
			b.SetAttributeValue("rate", cty.NumberFloatVal(rate))
		}
		w.setText(b, "replication", "comment", j.Comment)
		if j.Disabled {
			setBool(b, "disable", true)
		}
	}
}
