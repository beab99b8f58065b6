// Plants switchable bugs in a checkout of etcd, and prints one line of JSON for each.
//
//	go run plant.go CHECKOUT AREA=FILE...
//
// The changes are mechanical: a condition is always false or always true, a comparison is off by one, or a statement is
// left out. All bugs are in one build. The package in switch.go.txt selects among them when a member starts.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Statements that no client can observe, and locks, which the simulator's single thread does not need.
var unobservable = regexp.MustCompile(`^(panic\(|[\w.()]*\b(lg|Logger\(\)|[Tt]race|span)\.|[\w.()]*\.R?(Lock|Unlock)\(\)|` +
	`\w+(Gauge|Counter|Total|Sec|Granted|Revoked|Renewed|TTLs|Bytes|Failures|Duration)\b.*\.(Inc|Dec|Add|Set|Observe)\()`)

var offByOne = map[token.Token]token.Token{token.LSS: token.LEQ, token.LEQ: token.LSS, token.GTR: token.GEQ, token.GEQ: token.GTR}

type bug struct {
	Number   int    `json:"number"`
	Area     string `json:"area"`
	Place    string `json:"place"`
	Function string `json:"function"`
	Change   string `json:"change"`
}

type insertion struct {
	offset int
	// Orders the insertions at one offset, so that the calls nest.
	rank int
	text string
}

type planter struct {
	next       bug
	files      *token.FileSet
	source     []byte
	insertions []insertion
}

func main() {
	checkout, last := os.Args[1], 0
	for _, argument := range os.Args[2:] {
		area, name, _ := strings.Cut(argument, "=")
		last = plantInFile(filepath.Join(checkout, name), bug{Number: last, Area: area})
	}
}

// Rewrites the file at path, and returns the number of its last bug.
func plantInFile(path string, previous bug) int {
	source, err := os.ReadFile(path)
	check(err)
	p := planter{next: previous, files: token.NewFileSet(), source: source}
	file, err := parser.ParseFile(p.files, path, source, 0)
	check(err)
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok && function.Body != nil {
			p.next.Function = function.Name.Name
			ast.Inspect(function.Body, p.visit)
		}
	}
	p.insertions = append(p.insertions, insertion{p.offset(file.Name.End()), 0, `; import "go.etcd.io/etcd/server/v3/planted"`})
	slices.SortFunc(p.insertions, func(a, b insertion) int { return cmp.Or(b.offset-a.offset, b.rank-a.rank) })
	for _, each := range p.insertions {
		source = slices.Insert(source, each.offset, []byte(each.text)...)
	}
	check(os.WriteFile(path, source, 0o644))
	return p.next.Number
}

func (p *planter) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.IfStmt:
		if !slices.ContainsFunc(node.Body.List, p.isObservable) && node.Else == nil {
			return false
		}
		p.plant(node.Cond, "condition is false", "planted.Choose(%d, ", ", false)")
		// Most of those would only cause a nil pointer dereference.
		if !strings.Contains(p.text(node.Cond), "nil") {
			p.plant(node.Cond, "condition is true", "planted.Choose(%d, ", ", true)")
		}
	case *ast.BinaryExpr:
		if other, ok := offByOne[node.Op]; ok {
			p.plant(node, fmt.Sprint(node.Op, " is ", other), "planted.Choose(%d, ", fmt.Sprint(", ", p.text(node.X), other, p.text(node.Y), ")"))
		}
	case *ast.BlockStmt:
		p.plantOmissions(node.List)
	case *ast.CaseClause:
		p.plantOmissions(node.Body)
	case *ast.CommClause:
		p.plantOmissions(node.Body)
	}
	return true
}

func (p *planter) plantOmissions(statements []ast.Stmt) {
	for _, statement := range statements {
		assignment, isAssignment := statement.(*ast.AssignStmt)
		_, isCall := statement.(*ast.ExprStmt)
		_, isIncrement := statement.(*ast.IncDecStmt)
		if (isCall || isIncrement || isAssignment && assignment.Tok != token.DEFINE) && p.isObservable(statement) {
			p.plant(statement, "statement is left out", "if planted.Choose(%d, true, false) { ", " }")
		}
	}
}

func (p *planter) isObservable(statement ast.Stmt) bool {
	return !unobservable.MatchString(p.text(statement))
}

// Encloses node in before, which is formatted with the bug's number, and after.
func (p *planter) plant(node ast.Node, change, before, after string) {
	position := p.files.Position(node.Pos())
	p.next.Number++
	p.next.Place, p.next.Change = fmt.Sprintf("%s:%d", filepath.Base(position.Filename), position.Line), change
	check(json.NewEncoder(os.Stdout).Encode(p.next))
	p.insertions = append(p.insertions,
		insertion{position.Offset, p.next.Number, fmt.Sprintf(before, p.next.Number)},
		insertion{p.offset(node.End()), -p.next.Number, after})
}

func (p *planter) offset(position token.Pos) int {
	return p.files.Position(position).Offset
}

func (p *planter) text(node ast.Node) string {
	return string(bytes.Join(bytes.Fields(p.source[p.offset(node.Pos()):p.offset(node.End())]), []byte(" ")))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
