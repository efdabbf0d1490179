/** Keys for the browser's sessionStorage (token) and localStorage (separator). */
export const TOKEN = "holdfast-token";
export const SEPARATOR = "holdfast-separator";
