// The third-party code inside the prebuilt binaries of kvorum's dependencies, which their manifests do not
// declare. The lists come from each project's build files and from `strings` on its Linux x64 binary. Of
// several licenses, the one that kvorum chooses is named. Vulnerability scanners identify a library by its
// package URL (`purl`), which is given where the version is known.

/**
 * @typedef {{ name: string, version?: string, purl?: string, license: string, copyright?: string }} Embedded
 */

/**
 * By the name and version of the package, without the suffix of a platform. @type {Record<string, readonly
 * Embedded[]>}
 */
export const EMBEDDED_CODE = {
  "rocksdb-native@3.18.1": [
    {
      name: "RocksDB",
      version: "10.5.1",
      purl: "pkg:github/facebook/rocksdb@v10.5.1",
      license: "Apache-2.0",
      copyright: "2011-present Facebook, Inc.",
    },
    { name: "LevelDB", license: "BSD-3-Clause", copyright: "2011 The LevelDB Authors" },
    { name: "xxHash", license: "BSD-2-Clause", copyright: "2012-2021 Yann Collet" },
    { name: "MurmurHash", license: "MIT", copyright: "Austin Appleby" },
    {
      name: "librocksdb",
      version: "89452cd",
      purl: "pkg:github/holepunchto/librocksdb@89452cd",
      license: "Apache-2.0",
    },
    {
      name: "libjstl",
      version: "7e31e67",
      purl: "pkg:github/holepunchto/libjstl@7e31e67",
      license: "Apache-2.0",
    },
    { name: "libpath", license: "Apache-2.0" },
    { name: "libintrusive", license: "Apache-2.0" },
    { name: "bare-compat-napi", license: "Apache-2.0" },
  ],
  "lua-redis-wasm@1.5.0": [
    {
      name: "Lua",
      version: "5.1",
      purl: "pkg:github/lua/lua@v5.1",
      license: "MIT",
      copyright: "1994-2012 Lua.org, PUC-Rio",
    },
    {
      name: "lua-cjson",
      version: "2.1.0",
      purl: "pkg:github/mpx/lua-cjson@2.1.0",
      license: "MIT",
      copyright: "2010-2012 Mark Pulford",
    },
    {
      name: "lua-cmsgpack",
      version: "0.4.0",
      purl: "pkg:github/antirez/lua-cmsgpack@0.4.0",
      license: "MIT",
      copyright: "2012 Salvatore Sanfilippo",
    },
    { name: "lua-struct", license: "MIT", copyright: "2010-2018 Lua.org, PUC-Rio" },
    { name: "Lua BitOp", license: "MIT", copyright: "2008-2012 Mike Pall" },
    { name: "Emscripten", license: "MIT", copyright: "2010-2014 Emscripten authors" },
    { name: "musl", license: "MIT", copyright: "2005-2020 Rich Felker, et al." },
  ],
  "hash-wasm@4.13.0": [{ name: "xxHash", license: "BSD-2-Clause", copyright: "2012-2021 Yann Collet" }],
  "@node-rs/crc32@1.10.8": [
    { name: "crc32c", version: "0.6.8", purl: "pkg:cargo/crc32c@0.6.8", license: "Apache-2.0" },
    { name: "crc32fast", license: "Apache-2.0" },
    {
      name: "napi",
      version: "3.12.1",
      purl: "pkg:cargo/napi@3.12.1",
      license: "MIT",
      copyright: "2020 LongYinan, 2018 GitHub",
    },
    { name: "mimalloc", license: "MIT", copyright: "2018-2025 Microsoft Corporation, Daan Leijen" },
    { name: "mimalloc for Rust", license: "MIT", copyright: "2019 Octavian Oncescu" },
    { name: "Rust standard library", version: "1.98.1", license: "Apache-2.0" },
    { name: "addr2line", version: "0.25.1", purl: "pkg:cargo/addr2line@0.25.1", license: "Apache-2.0" },
    { name: "gimli", version: "0.32.3", purl: "pkg:cargo/gimli@0.32.3", license: "Apache-2.0" },
    { name: "hashbrown", version: "0.17.1", purl: "pkg:cargo/hashbrown@0.17.1", license: "Apache-2.0" },
    { name: "miniz_oxide", version: "0.8.9", purl: "pkg:cargo/miniz_oxide@0.8.9", license: "Apache-2.0" },
    {
      name: "rustc-demangle",
      version: "0.1.27",
      purl: "pkg:cargo/rustc-demangle@0.1.27",
      license: "Apache-2.0",
    },
  ],
};
