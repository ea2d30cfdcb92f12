package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type values = object.Values

// bench has a kind whose objects are in memory.
type bench struct {
	*reconcile.Planner[struct{}]
	have   object.Objects
	unread error
	conn   *testkit.Conn
	target *testkit.Target
}

func newBench(t *testing.T) *bench {
	b := &bench{conn: testkit.NewConn(t, "pve1").On("")}
	b.have = object.Objects{"corp": {"type": "ldap", "port": "389", "digest": "d1"}, "pam": {"type": "pam"}}
	b.target = testkit.NewTarget(t, "pve1", b.conn)
	b.Planner = reconcile.NewPlanner(reconcile.Kind[struct{}]{
		Collection: &reconcile.Collection{
			Name: "realm", Noun: "realm", Path: "/access/domains", Key: "realm",
			List: func(context.Context, *reconcile.Session) (object.Objects, error) { return b.have, b.unread },
		},
		Known:     []string{"type,fixed"},
		Lost:      "its users",
		Protected: func(key string, _ values) bool { return key == "pam" },
	})
	return b
}

func (b *bench) session() *reconcile.Session {
	return &reconcile.Session{Node: "pve1", Conn: b.conn, Target: b.target}
}

func (b *bench) plan(want object.Object) ([]module.Change, error) {
	b.Wants = func(struct{}, object.Object) []object.Object { return []object.Object{want} }
	return b.Plan(b.target.TB.Context(), b.session(), struct{}{})
}

// after plans earlier tasks.
func (b *bench) after(earlier ...object.Object) *bench {
	for _, want := range earlier {
		changes, err := b.plan(want)
		require.NoError(b.target.TB, err)
		b.target.Earlier = append(b.target.Earlier, traits.Planned("realm", 0, changes[0]))
	}
	return b
}

func ldap(key, port string) object.Object {
	return object.Object{Key: key, Values: values{"type": "ldap", "port": port}}
}

func absent(key string) object.Object { return object.Object{Key: key, Absent: true} }

func TestWhatIsPlannedOrRefused(t *testing.T) {
	retyped := object.Object{Key: "corp", Values: values{"type": "ad"}}
	for name, c := range map[string]struct {
		earlier       []object.Object
		want          object.Object
		plan, refusal string
	}{
		"as wanted":           {want: ldap("corp", "389")},
		"gone already":        {want: absent("new")},
		"missing":             {want: ldap("new", "389"), plan: "add realm new"},
		"different":           {want: ldap("corp", "636"), plan: "change port of realm corp"},
		"unwanted":            {want: absent("corp"), plan: "remove realm corp"},
		"protected":           {want: absent("pam"), refusal: "the object is built into Proxmox VE"},
		"a fixed field":       {want: retyped, refusal: "type is ldap, and cannot be changed"},
		"removed, then added": {earlier: []object.Object{absent("corp")}, want: retyped, plan: "add realm corp"},
		"removed twice":       {earlier: []object.Object{absent("corp")}, want: absent("corp")},
		"added, then removed": {earlier: []object.Object{ldap("new", "1")}, want: absent("new"), plan: "remove realm new"},
		"changed back": {
			earlier: []object.Object{ldap("corp", "636")}, want: ldap("corp", "389"), plan: "change port of realm corp",
		},
	} {
		t.Run(name, func(t *testing.T) {
			changes, err := newBench(t).after(c.earlier...).plan(c.want)
			testkit.Refused(t, err, c.refusal)
			assert.Equal(t, "["+c.plan+"]", fmt.Sprint(testkit.Summaries(changes)))
		})
	}
}

func TestAnUnreadListIsNotAnEmptyOne(t *testing.T) {
	b := newBench(t)
	b.unread = errors.New("no quorum")
	for _, want := range []object.Object{ldap("new", "389"), absent("corp")} {
		_, err := b.plan(want)
		assert.ErrorIs(t, err, b.unread)
	}
	assert.ErrorIs(t, b.session().Needs(t.Context(), b.Collection, "corp"), b.unread)
}

func TestARemovalThatLosesSomethingIsDestructive(t *testing.T) {
	changes, err := newBench(t).plan(absent("corp"))
	require.NoError(t, err)
	assert.Equal(t, module.RiskDestructive, changes[0].Risk)
	assert.Equal(t, "the removal of realm corp with its users", changes[0].Final)
}

func TestAPlanMasksSecrets(t *testing.T) {
	b := newBench(t)
	b.Holds = func(context.Context, *reconcile.Session, reconcile.Step, string, []secret.String) (bool, error) {
		return false, nil
	}
	for _, key := range []string{"corp", "new"} {
		changes, err := b.plan(object.Object{Key: key, Secrets: map[string][]secret.String{"password": {secret.New("x")}}})
		require.NoError(t, err)
		assert.Equal(t, map[string]any{"password": secret.Masked}, changes[0].After, key)
	}
}

func TestAReferenceNeedsItsObject(t *testing.T) {
	for key, refusal := range map[string]string{
		"pam":  "",
		"new":  "",
		"corp": "an earlier task removes realm corp",
		"typo": "there is no realm typo",
	} {
		t.Run(key, func(t *testing.T) {
			b := newBench(t).after(absent("corp"), ldap("new", "389"))
			testkit.Refused(t, b.session().Needs(t.Context(), b.Collection, key), refusal)
		})
	}
}

func TestNothingIsWrittenOverAChangeSinceThePlan(t *testing.T) {
	for name, c := range map[string]struct {
		key     string
		now     values
		refusal string
		writes  int
	}{
		"as planned":    {"corp", values{"type": "ldap", "port": "389"}, "", 1},
		"done already":  {"corp", values{"type": "ldap", "port": "636"}, "", 0},
		"removed":       {"corp", nil, "the object no longer exists", 0},
		"another field": {"corp", values{"type": "ad", "port": "389"}, "type has changed to ad", 0},
		"created":       {"new", values{"type": "ad"}, "the object now exists with different values", 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			changes, err := b.plan(ldap(c.key, "636"))
			require.NoError(t, err)
			b.have[c.key] = c.now
			testkit.Refused(t, testkit.Apply(t.Context(), b.target, changes), c.refusal)
			assert.Len(t, b.conn.Mutations(), c.writes)
		})
	}
}

func TestAnUpdateSendsItsDigestAndGivesUpInTheEnd(t *testing.T) {
	b := newBench(t)
	changes, err := b.plan(ldap("corp", "636"))
	require.NoError(t, err)
	b.conn.On("", testkit.Reply{Exit: 255, Stderr: "detected modified configuration - file changed by other user?"})
	require.ErrorContains(t, testkit.Apply(t.Context(), b.target, changes), "detected modified configuration")
	require.Len(t, b.conn.Mutations(), 5)
	assert.Regexp(t, "digest.d1", b.conn.Mutations()[0])
}
