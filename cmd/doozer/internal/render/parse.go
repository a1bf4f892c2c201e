package render

import (
	"fmt"
	"path"
	"slices"
	"text/template"
	"text/template/parse"
)

// Names of the functions that instrument adds to pipelines. Users see them in errors.
const (
	outputFunc     = "output"
	loopFunc       = "range"
	assignmentFunc = "assignment"
)

// parseTemplate parses a template, and returns warnings about likely mistakes. Each execution
// replaces its functions with the methods of an execution.
func parseTemplate(name, text string) (t *template.Template, warnings []string, err error) {
	t, err = template.New(name).Option("missingkey=error").Funcs(helpers()).Funcs((&execution{}).funcs()).Parse(text)
	if err != nil {
		return nil, nil, err
	}
	parts := t.Templates()
	slices.SortFunc(parts, func(a, b *template.Template) int { return int(a.Root.Pos - b.Root.Pos) })
	for _, part := range parts {
		walk(part.Root, func(node parse.Node) {
			if pipe, ok := node.(*parse.PipeNode); ok {
				warnings = append(warnings, checkOrder(part.Tree, pipe.Cmds[0])...)
				warnings = append(warnings, checkPipe(part.Tree, pipe)...)
			}
		})
		instrument(part.Tree)
	}
	return t, warnings, nil
}

// walk calls visit for the nodes below node, and then for node itself.
func walk(node parse.Node, visit func(parse.Node)) {
	var children []parse.Node
	switch n := node.(type) {
	case *parse.ListNode:
		children = n.Nodes
	case *parse.ActionNode:
		children = []parse.Node{n.Pipe}
	case *parse.IfNode:
		children = partsOf(&n.BranchNode)
	case *parse.RangeNode:
		children = partsOf(&n.BranchNode)
	case *parse.WithNode:
		children = partsOf(&n.BranchNode)
	case *parse.TemplateNode:
		if n.Pipe != nil {
			children = []parse.Node{n.Pipe}
		}
	case *parse.ChainNode:
		children = []parse.Node{n.Node}
	case *parse.PipeNode:
		for _, cmd := range n.Cmds {
			children = append(children, cmd.Args...)
		}
	}
	for _, child := range children {
		walk(child, visit)
	}
	visit(node)
}

func partsOf(branch *parse.BranchNode) []parse.Node {
	if branch.ElseList == nil {
		return []parse.Node{branch.Pipe, branch.List}
	}
	return []parse.Node{branch.Pipe, branch.List, branch.ElseList}
}

// instrument adds the checks of output.go and limits.go to a template.
func instrument(tree *parse.Tree) {
	pipeInto := func(pipe *parse.PipeNode, name string) {
		call := pipe.Cmds[0].Copy().(*parse.CommandNode) // errors get its position
		call.Args = []parse.Node{parse.NewIdentifier(name).SetTree(tree).SetPos(pipe.Pos)}
		pipe.Cmds = append(pipe.Cmds, call)
	}
	countRound := func(body *parse.ListNode) {
		var empty parse.Node = &parse.TextNode{NodeType: parse.NodeText}
		body.Nodes = slices.Insert(body.Nodes, 0, empty)
	}
	countRound(tree.Root)
	walk(tree.Root, func(node parse.Node) {
		switch n := node.(type) {
		case *parse.ActionNode:
			if len(n.Pipe.Decl) == 0 {
				pipeInto(n.Pipe, outputFunc)
			}
		case *parse.PipeNode:
			if n.IsAssign {
				pipeInto(n, assignmentFunc)
			}
		case *parse.RangeNode:
			pipeInto(n.Pipe, loopFunc)
			countRound(n.List)
		}
	})
}

// checkOrder returns a warning if cmd seems to have its value first, as in confd's split $s ",".
func checkOrder(tree *parse.Tree, cmd *parse.CommandNode) []string {
	call := cmd.Args
	if len(call) != 3 || !slices.Contains([]string{"split", "contains", "trimSuffix"}, call[0].String()) {
		return nil
	}
	if call[1].Type() == parse.NodeString || call[2].Type() != parse.NodeString {
		return nil
	}
	where, _ := tree.ErrorContext(cmd)
	meant := &parse.CommandNode{Args: []parse.Node{call[0], call[2], call[1]}}
	return []string{fmt.Sprintf("%s: %s takes its value last, unlike that of confd; you probably want {{%s}}", where, call[0], meant)}
}

// checkPipe returns a warning for each command of pipe that seems to get the piped value in the
// wrong place.
func checkPipe(tree *parse.Tree, pipe *parse.PipeNode) (warnings []string) {
	for i := 1; i < len(pipe.Cmds); i++ {
		call := pipe.Cmds[i].Args
		var value parse.Node = &parse.PipeNode{Cmds: pipe.Cmds[:i]}
		if i == 1 && len(pipe.Cmds[0].Args) == 1 {
			value = pipe.Cmds[0].Args[0]
		}
		meant := meantCall(call, value)
		if meant == nil || testsEmptiness(pipe.Cmds[i-1], pipe.Cmds[i]) {
			continue
		}
		where, _ := tree.ErrorContext(pipe.Cmds[i])
		actual := append(slices.Clip(call), value)
		warnings = append(warnings, fmt.Sprintf("%s: this pipe means {{%s}}, but %s doesn't take its value last; you probably want {{%s}}",
			where, &parse.CommandNode{Args: actual}, call[0], &parse.CommandNode{Args: meant}))
	}
	return warnings
}

// testsEmptiness reports whether two commands are len | lt 0 or len | ge 0. In the other order,
// their result would not depend on the length.
func testsEmptiness(first, second *parse.CommandNode) bool {
	return first.Args[0].String() == "len" && (second.String() == "lt 0" || second.String() == "ge 0")
}

// meantCall inserts a piped value where a function takes it. call has the function and its other
// arguments. It returns nil if the value can stay last.
func meantCall(call []parse.Node, value parse.Node) []parse.Node {
	if len(call) < 2 {
		return nil
	}
	call = slices.Clone(call)
	switch call[0].String() {
	case "sub", "div", "mod", "lt", "le", "gt", "ge":
		return slices.Insert(call, 1, value)
	case "regexReplaceAll":
		return slices.Insert(call, 2, value)
	case "regexFindAll", "regexSplit":
		if len(call) == 2 {
			return append(call, value, &parse.NumberNode{Text: "-1"})
		}
		if call[2].Type() == parse.NodeNumber { // otherwise the pipe may have the count
			return slices.Insert(call, 2, value)
		}
	case "append", "prepend", "without", "hasKey", "pick", "omit", "index", "slice":
		// A pipe such as .Name | hasKey $object is right, but a literal is no list or object.
		if call[1].Type() == parse.NodeString || call[1].Type() == parse.NodeNumber {
			return slices.Insert(call, 1, value)
		}
	case "getOr":
		text, isText := call[1].(*parse.StringNode)
		if call[1].Type() == parse.NodeNumber || isText && !path.IsAbs(text.Text) {
			return slices.Insert(call, 1, value)
		}
	}
	return nil
}
