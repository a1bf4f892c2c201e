package clients_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// TestPackages installs the packages of "make dist" without a registry, and the npm
// package also from git. The tests of the Python client install it from git.
func TestPackages(t *testing.T) {
	need.Tier(t, need.All)
	needPython(t)
	need.Program(t, "npm")
	programs.DependOn(t, "../..")
	t.Parallel()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", "-euxc", `
"$ROOT/packaging/clients" out 1.2.4+20260102030405.g0123456789ab.dirty

"$PYTHON" -m pip --isolated install --no-index --no-compile --target site \
	out/doozer_store-1.2.4+20260102030405.g0123456789ab.dirty-py3-none-any.whl
PYTHONPATH=site "$PYTHON" -c 'import doozer.aio; print(doozer.Client("h1"))'

mkdir -p repo/clients
cp "$ROOT/package.json" repo/
cp -r "$ROOT/clients/js" repo/clients/
git -C repo init -q
git -C repo add .
git -C repo -c user.name=test -c user.email=test@example.com commit -qm test
for source in "$PWD"/out/doozer-1.2.4*.tgz "git+file://$PWD/repo"; do (
	rm -rf app
	mkdir app
	cd app
	echo {} >package.json
	npm install --offline --no-audit --no-fund "$source"
	ls node_modules/doozer/clients/js/{doozer.d.ts,doozer.cjs}
	test "$(ls node_modules)" = doozer
	node --input-type=module -e '
		import { Client } from "doozer"
		import { startNode } from "doozer/testing"
		const node = await startNode()
		await new Client(node.url, { timeout: 60000 }).lock("x", (lock) => lock.set("/x", 1))'
) done

# A later commit with the same version replaces the installed one.
echo "// later" >>repo/clients/js/doozer.js
git -C repo -c user.name=test -c user.email=test@example.com commit -qam later
cd app
npm install --offline --no-audit --no-fund "$source"
cmp {../repo,node_modules/doozer}/clients/js/doozer.js
`)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "ROOT="+root, "PYTHON="+interpreter, "npm_config_cache="+t.TempDir(), "npm_config_update_notifier=false",
		"DOOZERD="+filepath.Join(programs.Dir(t), "doozerd"), "DOOZER_TOKEN=")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
