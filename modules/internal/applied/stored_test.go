package applied

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
)

const stored = `@created "yes"
@kind "ct"
image "local:vztmpl/a.tar.zst"
node "pve1"
password "$5$ABCDEFGHIJKLMNOP$dZoXbPFiI/aMWtD67Vq/23bRBigNWUdr/zCIcR1nC2C"
node
`

func TestStoredRecord(t *testing.T) {
	r := For("guest-220").parse(stored)
	assert.Equal(t, "/etc/pve/priv/pxrun-applied/guest-220", r.Path())
	for a, want := range map[Argument]State{
		{Name: "image", Value: "local:vztmpl/a.tar.zst"}: Same,
		{Name: "image"}: Same,
		{Name: "image", Value: "local:vztmpl/b.tar.zst"}: Edited,
		{Name: "clone", Value: "9000"}:                   Edited,
		{Name: "node", Value: "pve2"}:                    Unknown,
		{Name: "password", Value: "first", Secret: true}: Same,
		{Name: "password", Value: "other", Secret: true}: Edited,
	} {
		assert.Equal(t, want, r.Compare(a), "%+v", a)
		assert.Equal(t, want, r.parse(r.format()).Compare(a), "%+v, written again", a)
	}
}

func TestASecretIsStoredWithASalt(t *testing.T) {
	a := Argument{Name: "password", Value: "s3cret", Secret: true}
	first := Created("a", a)
	assert.NotContains(t, first.format(), a.Value)
	assert.NotEqual(t, first.format(), Created("a", a).format())
	assert.Equal(t, first.format(), first.With(a).format(), "an unchanged secret needs no write")
}

func TestAReviewKeepsTheRecordOfAnEdit(t *testing.T) {
	var c testkit.Target
	r := For("a").With(Argument{Name: "image", Value: "a"}, Argument{Name: "node", Value: "pve1"}).Review(&c, "CT 220", "",
		Argument{Name: "image", Value: "b"}, Argument{Name: "node", Value: "pve2", InEffect: true}, Argument{Name: "clone", Value: "100"})
	assert.Equal(t, "clone \"100\"\nimage \"a\"\nnode \"pve2\"\n", r.format())
	if assert.Len(t, c.Findings(), 1) {
		assert.Equal(t, NotInEffect, c.Findings()[0].Code)
	}
}
