import { render } from 'preact';
import { App } from './app.tsx';
import './lab.css';

const place = document.getElementById('page');
if (place !== null) render(<App />, place);
