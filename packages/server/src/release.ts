/** The version of all packages. Appears in `kvorum --version`, in `INFO`, and in the file name from `npm run package`. */
export const RELEASE = "1.0.0-dev";
