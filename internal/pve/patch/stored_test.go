package patch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheBaselineOfAnOlderReleaseIsUnderstood(t *testing.T) {
	const stored = "Type=notify\nNRestarts=0\nId=db.service\nTriggeredBy=\nSubState=running\nUnitFileState=enabled\n\n" +
		"Type=dbus\nNRestarts=0\nId=packagekit.service\nTriggeredBy=\nSubState=running\nUnitFileState=static\n"
	for now, want := range map[string]verdict{unit("running"): healthy, unit("failed"): broken} {
		o, err := ParseObservation(aptAnswer("before-services", stored, "services", now))
		require.NoError(t, err)
		require.True(t, o.Begun && o.Changed && o.Disturbed())
		got, _ := watch(o)
		require.Equal(t, want, got)
	}
}

func TestTheStoredBaselineAndDate(t *testing.T) {
	const stored = "Id=db.service\nSubState=running\n\n@@pxrun before-time\n900\n\n@@pxrun before-packages\napp all 1 install ok installed\n\n@@pxrun rebooted\n"
	o, err := ParseObservation(aptAnswer("before-services", stored, "packages", "app all 2 install ok installed"))
	require.NoError(t, err)
	require.True(t, o.Rebooted)
	require.Equal(t, Active, o.Before["db.service"].Phase)
	require.Equal(t, []Package{{Name: "app", From: "1", To: "2"}}, o.Packages)

	state, err := ParseStatus(aptAnswer("facts", "manager=apt\npatched=1799417396"))
	require.NoError(t, err)
	require.Equal(t, time.Date(2027, 1, 8, 14, 9, 56, 0, time.UTC), state.PatchedAt)
}
