/** The location of this file. For CommonJS, build.mjs replaces the expression. */
export const here: string = import.meta.url
