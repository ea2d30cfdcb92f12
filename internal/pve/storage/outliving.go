package storage

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// Outliving are the storages for backups that would be there when the cluster is gone. ours reports whether a server
// is part of the cluster.
func Outliving(all []config.Section, ours func(server string) bool) []config.Section {
	inside := func(s config.Section) bool {
		ownCeph := s.Type == "cephfs" && s.Values["monhost"] == ""
		servers := slices.Concat(s.List("server"), s.List("monhost"))
		return NodeLocal(s) || s.ID == "local" || ownCeph || slices.ContainsFunc(servers, ours)
	}
	return slices.DeleteFunc(slices.Clone(all), func(s config.Section) bool {
		return Rejects(s, "backup") || inside(s) || slices.ContainsFunc(all, func(under config.Section) bool {
			mount := OwnMount(under)
			return mount != "" && strings.HasPrefix(s.Values["path"]+"/", mount+"/") && inside(under)
		})
	})
}
