package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hcldec"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
)

// This file parses a dynamic block, without evaluating anything. dynamic.go then checks its expressions.
//
//	dynamic "disk" {
//	  for_each = var.disks
//	  iterator = d        # optional; the default is the block type
//	  labels   = [d.key]  # only if blocks of that type have labels
//	  content { … d.value … }
//	}

// dynamicBlock is a parsed `dynamic "TYPE" { … }` block. As in Terraform, it generates one block for each element of
// for_each.
type dynamicBlock struct {
	block        *hclsyntax.Block
	header       hcl.BlockHeaderSchema // of the blocks that it generates
	forEach      hclsyntax.Expression
	iteratorName string
	labels       []hcl.Expression
	content      *hclsyntax.Body
}

// parseDynamicArgument parses a dynamic block in a task's arguments. bodySchema has the block types that the module allows there.
func (a *arguments) parseDynamicArgument(b *hclsyntax.Block, bodySchema *schema.Body) (*dynamicBlock, diag.List) {
	if len(b.Labels) != 1 {
		return nil, diag.Error("Wrong number of labels", `A dynamic block must have the form dynamic "<type of block>" { … }. `+
			"To give labels to the generated blocks, set labels = [ … ].", b.DefRange())
	}
	for _, header := range hcldec.ImpliedSchema(bodySchema.Spec()).Blocks {
		if header.Type == b.Labels[0] {
			return parseDynamic(b, header)
		}
	}
	return nil, diag.List{a.unknownGeneratedType(b)}
}

// unknownGeneratedType returns the error for `dynamic "TYPE"` if the module has no blocks of that type. To get the same
// message and suggestions as for a plain `TYPE { … }`, it builds that block and has it explained.
func (a *arguments) unknownGeneratedType(b *hclsyntax.Block) *hcl.Diagnostic {
	plain := withBody(b, &hclsyntax.Body{})
	plain.Type = b.Labels[0]
	plain.TypeRange = b.LabelRanges[0]
	plain.Labels = nil
	if len(b.Body.Blocks) > 0 {
		plain.Body = b.Body.Blocks[0].Body // content { … }, whose arguments get suggestions too
	}
	// explainer has the names that are valid at the label. Its method unknown writes the error for an unknown block.
	atLabel := &hcl.Diagnostic{Subject: &b.LabelRanges[0]}
	explainer := a.placeOf(atLabel)
	explainer.body = &hclsyntax.Body{Blocks: hclsyntax.Blocks{plain}}
	return explainer.unknown(atLabel)
}

// parseDynamic parses a dynamic block that generates blocks with this header. It returns nil after an error.
func parseDynamic(b *hclsyntax.Block, header hcl.BlockHeaderSchema) (*dynamicBlock, diag.List) {
	if len(b.Body.Blocks) != 1 || b.Body.Blocks[0].Type != "content" {
		return nil, diag.Error("One content block needed", fmt.Sprintf("Put the arguments and blocks of each %s in "+
			"a single content { … } block, next to for_each.", header.Type), b.DefRange())
	}
	if _, diags := contentOf(b.AsHCLBlock(), dynamicSchema(len(header.LabelNames) > 0)); diags.HasErrors() {
		return nil, diags
	}
	attrs := b.Body.Attributes
	d := &dynamicBlock{block: b, header: header, forEach: attrs["for_each"].Expr, iteratorName: iteratorOf(b)}
	d.content = b.Body.Blocks[0].Body
	if d.iteratorName == "" {
		return nil, diag.Error("Invalid iterator", "The iterator must be a name without quotes, such as iterator = item.",
			attrs["iterator"].Expr.Range())
	}
	if labels := attrs["labels"]; labels != nil {
		if d.labels, _ = hcl.ExprList(labels.Expr); len(d.labels) != len(header.LabelNames) { // nil if it is no list
			return nil, diag.Error("Wrong number of labels", fmt.Sprintf("labels must be a list in brackets with the %s of each "+
				"%s, such as labels = [%s.key].", enumerate(header.LabelNames), header.Type, d.iteratorName), labels.Expr.Range())
		}
	}
	return d, nil
}

// generatedBlockType is the type of the blocks that a dynamic block stands for; "" for any other block.
func generatedBlockType(b *hclsyntax.Block) string {
	if b.Type != "dynamic" || len(b.Labels) != 1 {
		return ""
	}
	return b.Labels[0]
}

// iteratorOf returns the name of a dynamic block's iterator variable, or "" if the name is invalid.
func iteratorOf(b *hclsyntax.Block) string {
	if attr := b.Body.Attributes["iterator"]; attr != nil {
		return hcl.ExprAsKeyword(attr.Expr)
	}
	return generatedBlockType(b)
}

func dynamicSchema(labelled bool) *hcl.BodySchema {
	s := &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "for_each", Required: true}, {Name: "iterator"}},
		Blocks:     []hcl.BlockHeaderSchema{{Type: "content"}},
	}
	if labelled {
		s.Attributes = append(s.Attributes, hcl.AttributeSchema{Name: "labels", Required: true})
	}
	return s
}
