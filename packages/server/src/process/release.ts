/** The version of all packages. Only `npm run release` changes it, together with its copies. */
export const RELEASE = "1.0.0-dev";
