package system

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func afterIntent(t *testing.T, intent any) module.Target {
	change := module.Change{Host: "pve1", Action: module.Create, Intent: intent}
	return forecast.After(testkit.NewTarget(t, "pve1", nil), forecast.Own(forecast.Mounts, change))
}

func TestAWriteKnowsWhatEarlierTasksMount(t *testing.T) {
	for _, c := range []struct {
		bareNow string
		earlier forecast.MountPoints
		want    string
	}{
		{"/srv", forecast.MountPoints{Mounted: []string{"/srv"}}, ""},
		{"/srv", forecast.MountPoints{Freed: []string{"/srv"}}, ""},
		{"/srv", forecast.MountPoints{Mounted: []string{"/srv2"}}, "/srv is not mounted"},
		{"", forecast.MountPoints{Bare: []string{"/srv"}}, "/srv is not mounted"},
		{"", forecast.MountPoints{Bare: []string{"/srv"}, Mounted: []string{"/srv/a"}}, ""},
	} {
		_, err := needMount(afterIntent(t, c.earlier), "write", "/srv/a/file", c.bareNow)
		testkit.Refused(t, err, c.want)
	}
}

func TestAMountKnowsWhatEarlierTasksPutThere(t *testing.T) {
	for _, c := range []struct {
		earlier any
		hidden  bool
	}{
		{forecast.Path{File: "/home/a/file"}, true},
		{forecast.Path{File: "/home/a"}, false},
		{forecast.Home("/home/a"), true},
		{forecast.Home("/home/ab"), false},
		{forecast.MountPoints{Mounted: []string{"/home/a/inner"}}, true},
		{forecast.MountPoints{Mounted: []string{"/home"}}, false},
	} {
		require.Equal(t, c.hidden, plannedBelow(afterIntent(t, c.earlier), "/home/a") != "", "%v", c.earlier)
	}
}
