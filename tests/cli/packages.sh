#!/usr/bin/env bash
# Packages the crates, installs `cmsl` from nothing but the packages in the empty folder $1, and runs a program.
set -euo pipefail

packages=(cmsl cmsl-{parser,codegen,base,protocol,storage,net,client,object,kernel,sim,runtime,gateway})
"$CARGO" package --no-verify --allow-dirty --exclude-lockfile --target-dir "$1/target" "${packages[@]/#/--package=}"
lock=$PWD/Cargo.lock
cd "$1"

# The other packages stand in for their releases in the registry.
echo '[patch.crates-io]' > registry.toml
for package in "${packages[@]}"; do
    mkdir "$package"
    tar -xf target/package/"$package"-[0-9]*.crate -C "$package" --strip-components=1
    ls "$package"/{README.md,LICENSE-MIT,LICENSE-APACHE} >&2
    [ "$package" = cmsl ] || echo "$package.path = '$PWD/$package'" >> registry.toml
done
cp "$lock" cmsl/
export CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
"$CARGO" install --debug --offline --config "$PWD/registry.toml" --path cmsl --root installed
rm -r "${packages[@]}"

cat > counter.cmsl <<'END'
server class counter {
  public:
    long add (long amount) { total += amount; return total; }
  private:
    attribute long total;
}

void main () {
    counter c = server counter tolerance (1) model crash;
    println ("{}", c->add (3));
}
END
CMSL_HOME=$PWD/home installed/bin/cmsl run counter.cmsl
